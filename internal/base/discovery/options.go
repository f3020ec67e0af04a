package discovery

import (
	"context"
	"time"
)

// Options configure a [Search]. All fields but the lists, DialSentinel and ReplacedGrace are
// required.
type Options struct {
	// Nodes and Sentinels are the addresses to ask.
	Nodes, Sentinels []string
	// DialNode and DialSentinel open a connection. They must return when ctx is done, and should
	// call [Progress].
	DialNode, DialSentinel func(ctx context.Context, addr string) (Conn, error)
	// Timeout limits a question on a kept connection, and each step on a new one; see [Opener].
	Timeout time.Duration
	// ReplacedGrace is how long a replaced active may take to deliver its last replies, or to show
	// that it forwards. In a switchover it does, so no outcome becomes unknown. Default 400 ms.
	ReplacedGrace time.Duration
}

// Conn is a connection to a node or a Sentinel. The search never uses it concurrently.
type Conn interface {
	// Ask must return when ctx is done. After an error, the search closes the connection.
	Ask(ctx context.Context) (Answer, error)
	// Close must not block.
	Close()
}

// Answer is the reply of a node or a Sentinel.
type Answer struct {
	Node     string // its name, which differs between connections if the address has a balancer
	Holder   string // the node that it takes for the active of Epoch, or ""
	Epoch    int64  // the highest epoch that the node knows
	Active   bool   // the node is the active of Epoch
	Forwards bool   // as a standby, the node forwards the requests that arrive at this address

	// ActiveAddr is the only field that a Sentinel sets. It is "" if the Sentinel names no active.
	ActiveAddr string
}

// RejectedError marks an error of a dial or a question that only an operator can resolve, such as a
// wrong password. The search then tries that address less often.
type RejectedError struct{ Err error }

func (e *RejectedError) Error() string { return e.Err.Error() }
func (e *RejectedError) Unwrap() error { return e.Err }

const (
	// slowRequest is how long a request may take before the search checks its target.
	slowRequest = 100 * time.Millisecond
	// searchInterval separates the questions to one address while the target is missing or in
	// doubt, and watchInterval while it answers. Even then all addresses are asked, because an
	// active that is cut off from its peers does not learn of its successor.
	searchInterval = 100 * time.Millisecond
	watchInterval  = 250 * time.Millisecond
	// The pause after a failed question doubles up to maxFailedPause. After a rejection, it begins
	// there and doubles up to maxRejectedPause.
	maxFailedPause   = 500 * time.Millisecond
	maxRejectedPause = 5 * time.Second
	// choiceGrace is how long a choice waits for first answers, which may have a higher epoch.
	choiceGrace = 100 * time.Millisecond
	// replacedGrace is the default of [Options.ReplacedGrace].
	replacedGrace = 400 * time.Millisecond
	// minTurn is how long a target keeps a tie although its requests fail. Otherwise, requests that
	// all nodes refuse would open connections without a pause.
	minTurn = 500 * time.Millisecond
	// linger is how long the search continues after a failed request. It covers a failover, so that
	// the next request finds the new active, however short its deadline is.
	linger = 5 * time.Second
	// keepUnused is how long an unused connection is kept, or a node that no Sentinel names.
	keepUnused = time.Minute
)
