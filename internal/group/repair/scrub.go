package repair

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"time"

	"repld/internal/group/alarms"
	"repld/internal/group/peers"
	"repld/internal/group/store"
	"repld/internal/kv"
	"repld/wal"
)

// Scrubber reads the whole log and all tables of the state now and then, at a set rate, so that what a disk has lost is found while a peer still has it (FAULTS D25).
// A hole of the log is filled from a peer at once, while everything goes on. A damaged table is answered as at any other time: an alarm, and where the state can be
// built anew the node ends and does so when it is started again.
type Scrubber struct {
	o    ScrubOptions
	kick chan struct{} // capacity 1: scrub now

	mu     sync.Mutex
	status ScrubStatus

	tail struct {
		sync.Mutex
		well wal.LSN // up to here the log's tail was well
		at   time.Time
	}
}

// ScrubStatus is how far a scrub is, and how the last one ended.
type ScrubStatus struct {
	Running  bool      `json:"running"`
	Bytes    int64     `json:"bytes"`              // read by the present or the last round
	Rounds   uint64    `json:"rounds"`             // that came to their end
	Finished time.Time `json:"finished,omitempty"` // the last of them
	Found    uint64    `json:"found"`              // damaged places, since the start
	Repaired uint64    `json:"repaired"`           // of these
	Last     string    `json:"last"`               // what the last round found, in words
}

const (
	alarmScrub = "scrub"
	scrubRetry = time.Minute     // before a place that no peer could repair is tried again
	scrubTail  = 4 << 20         // bytes of log that a candidate reads again
	tailKeeps  = 5 * time.Second // for which it need not do that once more
)

// ScrubOptions say what is scrubbed, how fast, and who helps.
type ScrubOptions struct {
	Every  time.Duration // between two scrubs
	Rate   int64         // bytes/s that are read; negative: unlimited
	Store  *store.Store
	Peers  *peers.Others
	Ledger *Ledger
	Alarms *alarms.Board
	Logger *slog.Logger
}

func NewScrubber(o ScrubOptions) *Scrubber { return &Scrubber{o: o, kick: make(chan struct{}, 1)} }

// Run scrubs until ctx ends.
func (s *Scrubber) Run(ctx context.Context) error {
	wait := s.o.Every
	for {
		t := time.NewTimer(wait)
		select {
		case <-t.C:
		case <-s.kick:
		case <-ctx.Done():
			t.Stop()
			return nil
		}
		t.Stop()
		wait = s.o.Every
		if err := s.round(ctx); err != nil && ctx.Err() == nil {
			s.o.Logger.Error("scrub found damage", "error", err)
			wait = min(wait, scrubRetry)
		}
	}
}

// Now asks for a round at once.
func (s *Scrubber) Now() {
	select {
	case s.kick <- struct{}{}:
	default:
	}
}

// Status returns how far it is.
func (s *Scrubber) Status() ScrubStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.status
}

func (s *Scrubber) note(change func(*ScrubStatus)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.status)
}

// round reads everything once. The error is what is damaged still.
func (s *Scrubber) round(ctx context.Context) error {
	s.note(func(st *ScrubStatus) { st.Running, st.Bytes = true, 0 })
	err := errors.Join(s.log(ctx), s.State(ctx, s.pace))
	s.note(func(st *ScrubStatus) {
		st.Running = false
		if ctx.Err() != nil {
			return
		}
		st.Rounds, st.Finished, st.Last = st.Rounds+1, time.Now(), "no damage"
		if err != nil {
			st.Last = err.Error()
		}
	})
	if err == nil {
		s.o.Alarms.Clear(alarmScrub)
	} else if ctx.Err() == nil {
		s.o.Alarms.Raise(alarmScrub, fmt.Sprintf("scrub: %v", err))
	}
	return err
}

// pace counts what is read and keeps the rate.
func (s *Scrubber) pace(ctx context.Context, n int) error {
	s.note(func(st *ScrubStatus) { st.Bytes += int64(n) })
	if s.o.Rate <= 0 {
		return ctx.Err()
	}
	t := time.NewTimer(time.Duration(float64(n) / float64(s.o.Rate) * float64(time.Second)))
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// log scrubs all segments and repairs what it finds.
func (s *Scrubber) log(ctx context.Context) error {
	var errs []error
	for _, seg := range s.o.Store.Log.Segments() {
		for {
			hole, err := s.o.Store.Log.Scrub(ctx, seg.Seq, s.pace)
			if err != nil {
				return errors.Join(append(errs, err)...)
			}
			if hole == nil {
				break
			}
			if err := s.fill(ctx, *hole); err != nil {
				errs = append(errs, fmt.Errorf("log is damaged: %s: %w", hole, err))
				break
			}
		}
	}
	return errors.Join(errs...)
}

// fill repairs a hole of the open log from the peers.
func (s *Scrubber) fill(ctx context.Context, hole wal.Hole) error {
	s.note(func(st *ScrubStatus) { st.Found++ })
	s.o.Logger.Error("log is damaged", "hole", hole.String(), "found", hole.Found)
	err := errors.New("no peer is connected")
	for _, p := range s.o.Peers.Mesh.Peers() {
		if !p.Connected {
			continue
		}
		if err = s.fillFrom(ctx, hole, p.Name); err == nil {
			s.note(func(st *ScrubStatus) { st.Repaired++ })
			return nil
		}
	}
	return err
}

func (s *Scrubber) fillFrom(ctx context.Context, hole wal.Hole, peer string) error {
	for {
		in := io.NopCloser(strings.NewReader(""))
		if !hole.Empty() {
			var err error
			if in, err = s.o.Peers.Frames(ctx, peer, hole.From, hole.To.LSN); err != nil {
				return err
			}
		}
		err := errors.Join(s.o.Store.Log.Fill(hole, in, s.o.Store.Path(store.DivergedDir)), in.Close())
		if errors.Is(err, wal.ErrRoom) {
			if hole, err = s.o.Store.Beyond(hole); err == nil {
				continue
			}
		}
		if err == nil {
			s.o.Ledger.repaired(hole, peer)
		}
		return err
	}
}

// State scrubs the tables. It holds the state only until they are listed: the files are read apart from it, at leisure, and it may be replaced meanwhile (R15).
func (s *Scrubber) State(ctx context.Context, pace func(context.Context, int) error) error {
	st, err := s.o.Store.State.Acquire()
	if err != nil {
		return nil // being replaced
	}
	leave := sync.OnceFunc(s.o.Store.State.Release)
	err = st.Scrub(ctx, func(ctx context.Context, n int) error {
		leave()
		return pace(ctx, n)
	})
	leave()
	if !errors.Is(err, kv.ErrCorrupt) {
		return err
	}
	now, gone := s.o.Store.State.Acquire()
	if gone != nil {
		return nil
	}
	defer s.o.Store.State.Release()
	if now != st {
		return nil // what was read is of another state, which may have been writing it
	}
	s.note(func(st *ScrubStatus) { st.Found++ })
	s.o.Store.Damaged(err)
	return err
}

// CheckTail is a candidate's look at the newest part of its log, as it lies on the disk: what nobody could read again must not become the history of all.
// What was found well a moment ago is not read again: the first look is before the token is taken, the second while nobody writes.
func (s *Scrubber) CheckTail(ctx context.Context) error {
	tail := &s.tail
	tail.Lock()
	defer tail.Unlock()
	var since wal.LSN
	if time.Since(tail.at) < tailKeeps {
		since = tail.well
	}
	well, hole, err := s.o.Store.Log.ScrubTail(ctx, scrubTail, since)
	tail.well, tail.at = well, time.Now()
	if err != nil || hole == nil {
		return err
	}
	s.Now()
	return fmt.Errorf("the log on this node is damaged: %s: it is being repaired, try again or promote another node", hole)
}
