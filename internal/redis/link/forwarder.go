package link

import (
	"context"
	"net"
)

// Forwarder reaches the active from a standby. internal/node implements it.
type Forwarder interface {
	// Active reports whether this node is the active: then commands are executed here.
	Active() bool
	// Open opens a link to the active, which serves it with Server.ServeForwarded. It fails at once if no active is known. The link's Write returns ErrNotSent if
	// it is sure that the active will not get all of what was written.
	Open(ctx context.Context) (net.Conn, Version, error)
	// Former reports whether another node than the one that a link leads to is known as the active.
	Former(link net.Conn) bool
	// Changed is closed when it may be worth to call Open again.
	Changed() <-chan struct{}
}
