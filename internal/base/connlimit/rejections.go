package connlimit

import (
	"errors"
	"sync/atomic"
)

// Listener is a kind of listener.
type Listener int

// The kinds of listeners.
const (
	Client Listener = iota
	Sentinel
	TLS // the handshakes of both of these
	Admin
	Health
	Peer
)

var (
	listenerNames = [...]string{Client: "client", Sentinel: "sentinel", TLS: "tls", Admin: "admin", Health: "health", Peer: "peer"}
	reasons       = [...]struct {
		err  error
		name string
	}{{ErrFull, "full"}, {ErrFlood, "stalled"}, {ErrLoginTimeout, "timeout"}, {ErrTooLarge, "too_large"}}

	// rejected is global like the other metrics of the process, whose groups share listeners.
	rejected [len(listenerNames)][len(reasons)]atomic.Uint64
)

func (l Listener) String() string { return listenerNames[l] }

// CountRejection counts a closed connection, if why is one of this package's errors. A [Limiter]
// counts those that it closes itself.
func (l Listener) CountRejection(why error) {
	for i, r := range reasons {
		if errors.Is(why, r.err) {
			rejected[l][i].Add(1)
		}
	}
}

// Rejection is the place and the reason of a rejection or eviction.
type Rejection struct {
	Listener Listener
	Reason   string
}

// Rejections returns the numbers of connections that this process has rejected or evicted.
func Rejections() map[Rejection]uint64 {
	all := map[Rejection]uint64{}
	for l := range rejected {
		for i, r := range reasons {
			all[Rejection{Listener(l), r.name}] = rejected[l][i].Load()
		}
	}
	return all
}
