package connlimit

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"sync/atomic"
)

// Reasons for which the owner of a connection closes it, or refuses a request.
var (
	ErrTooLarge      = errors.New("handshake too large")
	ErrProtocol      = errors.New("malformed or oversized request")
	ErrUnread        = errors.New("it is not reading its replies")
	ErrSubscriptions = errors.New("too many subscriptions")
	ErrReplicas      = errors.New("too many Redis replicas")
	ErrBehind        = errors.New("too far behind")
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
		only []Listener // nil: all
	}{
		{ErrFull, "full", nil},
		{ErrFlood, "stalled", nil},
		{ErrLoginTimeout, "timeout", nil},
		{ErrTooLarge, "too_large", []Listener{TLS}},
		{ErrProtocol, "protocol", []Listener{Sentinel}},
		{ErrUnread, "unread", []Listener{Sentinel}},
		{ErrSubscriptions, "subscriptions", []Listener{Sentinel}},
		{ErrReplicas, "replicas", []Listener{Client}},
		{ErrBehind, "behind", []Listener{Client}},
	}

	// rejected is global like the other metrics of the process, whose groups share listeners.
	rejected [len(listenerNames)][len(reasons)]atomic.Uint64
)

func (l Listener) String() string { return listenerNames[l] }

// IsTimeout reports whether the deadline of a connection or of a context has caused err.
func IsTimeout(err error) bool {
	return errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded)
}

// Reject counts a rejection, and logs it unless log is nil.
func (l Listener) Reject(log *LogLimiter, msg string, c net.Conn, why error) {
	l.CountRejection(why)
	log.OnEvict(msg)(c, why)
}

// CountRejection counts a rejection, if why is a timeout or one of this package's errors. A
// [Limiter] counts the connections that it closes itself.
func (l Listener) CountRejection(why error) {
	if IsTimeout(why) {
		why = ErrLoginTimeout
	}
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
			if r.only == nil || slices.Contains(r.only, Listener(l)) {
				all[Rejection{Listener(l), r.name}] = rejected[l][i].Load()
			}
		}
	}
	return all
}
