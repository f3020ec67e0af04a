package heartbeat

import (
	"time"

	"repld/failover"
	"repld/wal"
)

// Request is a heartbeat, or with Poll a candidate's question.
type Request struct {
	Seq  uint64         `json:"seq"`
	Beat failover.Beat  `json:"beat"`
	Same bool           `json:"same,omitempty"` // see brief
	Poll *failover.Poll `json:"poll,omitempty"`
}

// Response answers a Request.
type Response struct {
	Seq  uint64         `json:"seq"`
	Beat failover.Beat  `json:"beat"`           // of the one who answers
	Same bool           `json:"same,omitempty"` // see brief
	Ack  Ack            `json:"ack"`            // to an active's heartbeat
	Vote *failover.Vote `json:"vote,omitempty"` // to a poll
}

// Ack is a voter's word to an active (R14).
type Ack struct {
	// Supports: the voter obeys the sender's epoch, and supports no other active for the length of its lease from now on.
	Supports bool `json:"supports,omitempty"`
	// For is that length.
	For time.Duration `json:"for_ns,omitempty"`
	// Epoch and Holder are the newest that the voter knows.
	Epoch  wal.Epoch `json:"epoch,omitempty"`
	Holder string    `json:"holder,omitempty"`
	// Left is how much longer an active of an older epoch may answer reads by this voter's word, and that active's name.
	Left time.Duration `json:"left_ns,omitempty"`
	Of   string        `json:"of,omitempty"`
}

// brief is one end of one direction of a connection. The record of members is most of a beat and seldom changes, so it travels only when it is another one than in the message before.
type brief struct{ last *failover.Members }

// cut takes the record out of b if the other end has it.
func (f *brief) cut(b *failover.Beat) (same bool) {
	if same, f.last = b.Members != nil && b.Members == f.last, b.Members; same {
		b.Members = nil
	}
	return same
}

// fill puts it back.
func (f *brief) fill(b *failover.Beat, same bool) {
	if same {
		b.Members = f.last
	}
	f.last = b.Members
}

type (
	requests  = codec[Request, *Request]
	responses = codec[Response, *Response]
)

func (q *Request) swap(c counters) counters  { return swap(&q.Seq, &q.Beat, c) }
func (r *Response) swap(c counters) counters { return swap(&r.Seq, &r.Beat, c) }

func swap(seq *uint64, b *failover.Beat, c counters) counters {
	was := counters{*seq, b.No, uint64(b.At)}
	*seq, b.No, b.At = c[0], c[1], int64(c[2])
	return was
}
