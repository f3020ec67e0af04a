package admin

import (
	"context"
	"fmt"
	"net"
	"net/http"

	"repld/internal/base/platform"
)

// Caller identifies the sender of a request: a local process, identified by its socket credentials,
// or another node that forwards a request.
type Caller struct {
	UID, GID, PID int
	Known         bool   // UID, GID and PID were reported by the kernel
	Node          string // the node that forwarded the request
	For           string // the original caller, as reported by Node, or a Redis client
}

// String names the caller: "uid 1000 pid 4711", or "node a for uid 1000 pid 4711".
func (c Caller) String() string {
	switch {
	case c.Node != "":
		return fmt.Sprintf("node %s for %s", c.Node, c.For)
	case c.For != "":
		return c.For
	case c.Known:
		return fmt.Sprintf("uid %d pid %d", c.UID, c.PID)
	}
	return "unknown"
}

// headerCaller carries Caller.String in a forwarded request. The connection itself identifies the
// forwarding node.
const headerCaller = "X-Repld-Caller"

type callerKey struct{}

// WithCaller returns a context that carries the identity of c's peer. Use it as
// http.Server.ConnContext.
func WithCaller(ctx context.Context, c net.Conn) context.Context {
	who := Caller{}
	if cred, err := platform.PeerCredentials(c); err == nil {
		who = Caller{UID: cred.UID, GID: cred.GID, PID: cred.PID, Known: true}
	} else if p, ok := c.(interface{ PeerNode() string }); ok {
		who.Node = p.PeerNode()
	}
	return context.WithValue(ctx, callerKey{}, who)
}

// CallerOf returns the Caller stored in ctx.
func CallerOf(ctx context.Context) Caller {
	who, _ := ctx.Value(callerKey{}).(Caller)
	return who
}

// SetCallerHeader adds the original caller to a request that is forwarded to another node.
func SetCallerHeader(ctx context.Context, r *http.Request) {
	r.Header.Set(headerCaller, CallerOf(ctx).String())
}

// requestCaller returns the sender of r, including the original caller of a forwarded request. It
// trusts headerCaller only on connections from other nodes.
func requestCaller(r *http.Request) Caller {
	who := CallerOf(r.Context())
	if who.Node != "" {
		who.For = r.Header.Get(headerCaller)
		if len(who.For) > 200 {
			who.For = who.For[:200]
		}
	}
	return who
}
