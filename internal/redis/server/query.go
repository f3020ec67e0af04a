package server

import (
	"context"
	"encoding/json"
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
			o.Replies, err = forward.SavedReplies(t, q, s.epochsContinuous(seq.Epoch(), q.Link.Epoch))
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

// recordEpochStart stores the epoch-start record of the newest epoch in the applied frames. If the
// record cannot be read, epochsContinuous does not link that epoch to an earlier one.
func (s *Server) recordEpochStart(frames []*wal.Frame) {
	for _, f := range frames {
		if known := s.epochStart.Load(); known != nil && known.Epoch == f.Epoch {
			continue
		}
		start := wal.EpochStart{Epoch: f.Epoch}
		err := f.EachIn(new([]byte), func(r wal.Record) error {
			if r.Kind != wal.KindEpochStart || r.LSN != f.First {
				return nil
			}
			return json.Unmarshal(r.Payload, &start)
		})
		if err != nil {
			start = wal.EpochStart{Epoch: f.Epoch}
		}
		s.epochStart.Store(&start)
	}
}

// epochsContinuous reports whether the current epoch is the earlier one, or follows it directly and
// without data loss. An epoch in between may have had an active of an older version, which lets
// saved replies expire without a trace.
func (s *Server) epochsContinuous(current, earlier wal.Epoch) bool {
	if current == earlier {
		return true
	}
	start := s.epochStart.Load()
	return start != nil && start.Epoch == current && start.Previous.Epoch == earlier &&
		start.LostFrom == 0 && start.CutAt == 0
}
