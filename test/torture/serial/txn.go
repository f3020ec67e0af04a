package serial

import (
	"fmt"
	"time"
)

// Outcome is what a client knows about its transaction.
type Outcome string

// The outcomes. Only the operations of a Committed transaction have results.
const (
	Committed Outcome = "committed"
	Refused   Outcome = "refused" // the server promised that nothing was written
	Unknown   Outcome = "unknown"
)

// Verb is the type of an operation.
type Verb string

// Operations on lists and counters.
const (
	Append    Verb = "append"    // appends Value; N is the new length
	Read      Verb = "read"      // Values is the whole list
	Increment Verb = "increment" // N is the new value
	Get       Verb = "get"       // N is the value
)

// Operations on queues. Backlog and Pending commit at most once for a key, in one transaction,
// after all other operations on the key have returned.
const (
	Push    Verb = "push"    // enqueues the job Value
	Pop     Verb = "pop"     // Values is the delivered job, or empty
	Ack     Verb = "ack"     // acknowledges the delivered job Value, once; N is 1 if it was pending
	Backlog Verb = "backlog" // Values are the jobs that were never delivered
	Pending Verb = "pending" // Values are the jobs that were delivered and not acknowledged
)

// Op is one operation and its result. All keys start empty.
type Op struct {
	Verb   Verb   `json:"verb"`
	Key    string `json:"key"`
	Value  int    `json:"value,omitempty"` // unique among the appends or pushes of Key
	N      int    `json:"n,omitempty"`
	Values []int  `json:"values,omitempty"`
}

// Writes reports whether the operation can change its key.
func (o Op) Writes() bool {
	switch o.Verb {
	case Append, Increment, Push, Pop, Ack:
		return true
	default:
		return false
	}
}

// version is the version of a list or counter that a committed operation wrote or read.
func (o Op) version() int {
	if o.Verb == Read {
		return len(o.Values)
	}
	return o.N
}

// String describes the operation. It shows only the end of a long list.
func (o Op) String() string {
	const shown = 4
	switch o.Verb {
	case Push:
		return fmt.Sprintf("push(%s, %d)", o.Key, o.Value)
	case Append, Ack:
		return fmt.Sprintf("%s(%s, %d)=%d", o.Verb, o.Key, o.Value, o.N)
	case Increment, Get:
		return fmt.Sprintf("%s(%s)=%d", o.Verb, o.Key, o.N)
	default:
		if hidden := len(o.Values) - shown; hidden > 0 {
			return fmt.Sprintf("%s(%s)=[%d values]%v", o.Verb, o.Key, hidden, o.Values[hidden:])
		}
		return fmt.Sprintf("%s(%s)=%v", o.Verb, o.Key, o.Values)
	}
}

// Txn is one atomic request: a command, a script, or MULTI ... EXEC.
type Txn struct {
	Client string `json:"client"`
	// Pipeline identifies the pipeline that carried the transaction, 0 if there was none. A history
	// lists the transactions of one pipeline in the order in which they were sent.
	Pipeline int `json:"pipeline,omitempty"`
	// Start and End are read from one monotonic clock, before the request and after the reply.
	Start   time.Duration `json:"start_ns"`
	End     time.Duration `json:"end_ns"`
	Outcome Outcome       `json:"outcome"`
	Error   string        `json:"error,omitempty"` // for diagnosis only
	Ops     []Op          `json:"ops"`
	// Abandoned marks a Pop with an Unknown outcome whose client closed the connection. End is then
	// a time by which the server had received the close.
	Abandoned bool `json:"abandoned,omitempty"`
	// Stale marks a read on a replica. It must see the state after some prefix of the serial order,
	// which may lack writes that were acknowledged before it began.
	Stale bool `json:"stale,omitempty"`
}

// String describes the transaction.
func (t Txn) String() string {
	return fmt.Sprintf("{%s %.4fs-%.4fs %s %v}",
		t.Client, t.Start.Seconds(), t.End.Seconds(), t.Outcome, t.Ops)
}
