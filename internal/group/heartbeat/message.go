package heartbeat

import (
	"time"

	"repld/failover"
	"repld/wal"
)

// Request is a heartbeat or, if Poll is set, a candidate's vote request.
type Request struct {
	Seq  uint64         `json:"seq"`
	Beat failover.Beat  `json:"beat"`
	Same bool           `json:"same,omitempty"` // see membersDedup
	Poll *failover.Poll `json:"poll,omitempty"`
}

// Response answers a Request.
type Response struct {
	Seq  uint64         `json:"seq"`
	Beat failover.Beat  `json:"beat"`           // the responder's state
	Same bool           `json:"same,omitempty"` // see membersDedup
	Ack  Ack            `json:"ack"`            // to an active's heartbeat
	Vote *failover.Vote `json:"vote,omitempty"` // to a poll
}

// Ack is a voter's response to an active's heartbeat (R14).
type Ack struct {
	// Supports means that the voter accepts the sender's epoch and will support no other active for
	// the duration of its lease.
	Supports bool `json:"supports,omitempty"`
	// For is the duration of the lease.
	For time.Duration `json:"for_ns,omitempty"`
	// Epoch and Holder are the newest that the voter knows.
	Epoch  wal.Epoch `json:"epoch,omitempty"`
	Holder string    `json:"holder,omitempty"`
	// Left is how much longer this voter's lease allows an earlier active to serve reads. Of is the
	// name of that active.
	Left time.Duration `json:"left_ns,omitempty"`
	Of   string        `json:"of,omitempty"`
	// Covers is the version of the sync set whose other members may get standby leases for the
	// duration of this lease (R32), or 0.
	Covers uint64 `json:"covers,omitempty"`
	// Grants is set, in any role, by a node that has client.standby_lease.
	Grants bool `json:"grants,omitempty"`
}

// membersDedup tracks the last membership record on one direction of a connection. The record makes
// up most of a heartbeat and rarely changes, so it is sent only if it differs from that in the
// previous message.
type membersDedup struct{ last *failover.Members }

// strip removes the record from b if the receiver already has it.
func (f *membersDedup) strip(b *failover.Beat) (same bool) {
	if same, f.last = b.Members != nil && b.Members == f.last, b.Members; same {
		b.Members = nil
	}
	return same
}

// restore puts a stripped record back into b.
func (f *membersDedup) restore(b *failover.Beat, same bool) {
	if same {
		b.Members = f.last
	}
	f.last = b.Members
}

type (
	requests  = codec[Request, *Request]
	responses = codec[Response, *Response]
)

func (q *Request) swapCounters(c counters) counters  { return swapCounters(&q.Seq, &q.Beat, c) }
func (r *Response) swapCounters(c counters) counters { return swapCounters(&r.Seq, &r.Beat, c) }

func swapCounters(seq *uint64, b *failover.Beat, c counters) counters {
	was := counters{*seq, b.No, uint64(b.At)}
	*seq, b.No, b.At = c[0], c[1], int64(c[2])
	return was
}
