package rule

import (
	"math"
	"sync/atomic"

	"repld/failover"
	"repld/wal"
)

// MayAsk reports whether a process of the given age may ask an active whose lease lasts for length.
// A member that has seen the previous process die has dropped it from its ledger, but the active
// relies on that member's last ack for so long.
func MayAsk(age, length failover.Mono) bool { return age >= length }

// Grant is the active's answer to a request for a lease.
type Grant struct {
	Refusal Reason        `json:"refusal,omitempty"`
	For     failover.Mono `json:"for_ns,omitempty"`
	// Applied is what the active's readers saw before it decided to grant the lease.
	Applied wal.LSN `json:"applied,omitempty"`
	End     wal.LSN `json:"end,omitempty"` // of the active's log
	// Horizon is a time, in Unix milliseconds, that expiry does not pass during the lease.
	Horizon int64 `json:"horizon_ms,omitempty"`
}

type lease struct {
	Grant
	until failover.Mono
}

// Stream is a standby's lease, together with what it has received on one log stream. It begins
// once the standby's log is known to be a prefix of the active's.
//
// It is safe for concurrent use, except that only one goroutine may call Accept.
type Stream struct {
	epoch   wal.Epoch
	lease   atomic.Pointer[lease]
	barrier atomic.Uint64   // the last record that may have changed any key
	changed []atomic.Uint64 // by hash of a key: the last record that changed it
}

// NewStream returns a Stream without a lease. Keys share its slots, whose number must be a power of
// two. A collision only forwards a read.
func NewStream(epoch wal.Epoch, slots int) *Stream {
	return &Stream{epoch: epoch, changed: make([]atomic.Uint64, slots)}
}

// Epoch returns the epoch of the stream.
func (s *Stream) Epoch() wal.Epoch { return s.epoch }

func (s *Stream) slot(key uint64) *atomic.Uint64 { return &s.changed[key&uint64(len(s.changed)-1)] }

// Changes notes that the record at lsn changes the key with the given hash. The standby must call
// it or ChangesAll before it acknowledges or applies the record.
func (s *Stream) Changes(key uint64, lsn wal.LSN) { raise(s.slot(key), lsn) }

// ChangesAll notes that the records up to lsn may change any reply. Reads resume only with a lease
// that the active has granted after applying them.
func (s *Stream) ChangesAll(lsn wal.LSN) { raise(&s.barrier, lsn) }

// Barrier returns the highest argument of ChangesAll.
func (s *Stream) Barrier() wal.LSN { return wal.LSN(s.barrier.Load()) }

// End fails all reads, including those in progress, because later records are not noted here.
func (s *Stream) End() { s.ChangesAll(math.MaxUint64) }

func raise(v *atomic.Uint64, to wal.LSN) {
	for old := v.Load(); old < uint64(to) && !v.CompareAndSwap(old, uint64(to)); {
		old = v.Load()
	}
}

// Accept installs the answer to a request that was sent at sent, after the stream began.
func (s *Stream) Accept(g Grant, sent failover.Mono) {
	if g.Refusal != "" {
		return
	}
	if s.lease.Load() == nil {
		// Acks from before this stream still count, even if their records have been lost here.
		s.ChangesAll(g.End)
	}
	s.lease.Store(&lease{g, sent + lessDrift(g.For)})
}

// Begin starts reads for commands that arrived before now. epoch is that of the node's fence, and
// applied a position that its state has reached. It returns false without a valid lease.
func (s *Stream) Begin(epoch wal.Epoch, applied wal.LSN, now failover.Mono) (Read, bool) {
	l := s.lease.Load()
	if l == nil || now >= l.until || epoch != s.epoch {
		return Read{}, false
	}
	return Read{s, min(applied, l.Applied), l.Horizon}, true
}

// Read judges what a standby has read since [Stream.Begin]. The result is linearizable if Settled
// holds, and KeySettled and Outlives hold for each key, all after the last access to the state.
type Read struct {
	s       *Stream
	visible wal.LSN // both nodes had applied it at the beginning
	horizon int64
}

// Settled reports whether both nodes had applied all records that concern every key.
func (r Read) Settled() bool { return r.s.Barrier() <= r.visible }

// KeySettled reports whether both nodes had applied the last change of a key.
func (r Read) KeySettled(key uint64) bool { return wal.LSN(r.s.slot(key).Load()) <= r.visible }

// Outlives reports whether the active cannot have seen an expiry time pass. 0 means no expiry.
func (r Read) Outlives(expireAt int64) bool { return expireAt == 0 || expireAt > r.horizon }
