package server

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/ending"
	"repld/internal/redis/forward"
	"repld/wal"
)

// forwardedOutcome answers a query about a forwarded request whose answer was lost (R21). It fails
// unless this node is the active.
func (s *Server) forwardedOutcome(ctx context.Context, q forward.OutcomeQuery) (forward.Outcome, error) {
	s.fenceLink(q.Link.ID)
	var o forward.Outcome
	done := make(chan error, 1)
	s.opts.Backend.Submit(backend.WithoutEffects(ctx), func(seq backend.Sequence) error {
		if o.Last.Epoch = seq.Epoch(); o.Last.Epoch < q.Link.Epoch {
			return backend.ReadOnlyError(q.Link.Epoch, "")
		}
		return seq.Record(s.opts.AgreedTime(time.Now()), func(t *kv.Txn) (err error) {
			o.Replies, err = forward.SavedReplies(t, q, s.epochs.connect(q.Link.Epoch, seq.Epoch()))
			return err
		})
	}, func(lsn wal.LSN, err error) {
		o.Last.LSN = lsn
		done <- err
	})
	select {
	case err := <-done:
		if err == nil && !s.opts.Backend.ConfirmActive() {
			err = backend.ErrUnknown
		}
		return o, err
	case <-ctx.Done():
		return forward.Outcome{}, context.Cause(ctx)
	}
}

// fenceLink makes sure that a link writes nothing more. A link that is not found has ended, or was
// made in another epoch, which is the only one that it may write in. An evaluation that is under
// way is over once the caller has the sequencer lock.
func (s *Server) fenceLink(id forward.LinkID) {
	s.mu.Lock()
	session := s.mu.served[id]
	s.mu.Unlock()
	if session == nil {
		return
	}
	session.served.Fence()
	session.end.Record(ending.Killed) // ends the wait of a blocked command
}

// appliedEpochs follows the epochs of the applied log. It is safe for concurrent use.
type appliedEpochs struct {
	mu      sync.Mutex
	chain   forward.EpochChain
	version int // of the state before the next frames
}

// record is called with frames that were applied, and the state version after them.
func (a *appliedEpochs) record(frames []*wal.Frame, version int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, f := range frames {
		if a.chain.Last() != f.Epoch {
			a.chain = a.chain.With(epochStartOf(f), a.version)
		}
	}
	a.version = version
}

func (a *appliedEpochs) connect(link, current wal.Epoch) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.chain.Connects(link, current)
}

// epochStartOf returns the record with which f begins its epoch. If there is none or it cannot be
// read, the result has no predecessor.
func epochStartOf(f *wal.Frame) wal.EpochStart {
	start := wal.EpochStart{Epoch: f.Epoch}
	err := f.EachIn(new([]byte), func(r wal.Record) error {
		if r.Kind != wal.KindEpochStart || r.LSN != f.First {
			return nil
		}
		return json.Unmarshal(r.Payload, &start)
	})
	if err != nil {
		return wal.EpochStart{Epoch: f.Epoch}
	}
	return start
}
