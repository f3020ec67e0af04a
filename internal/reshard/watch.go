package reshard

import (
	"context"
	"time"

	"repld/internal/base/sleep"
	"repld/wal"
)

// The intervals at which a node looks at its role and its state.
const (
	watchUnfinished = 50 * time.Millisecond
	watchBusy       = time.Second
	watchIdle       = 30 * time.Second // a commit ends it, so that an idle group can quiesce
)

// watch ends the term of a former active, follows the state of a standby, and sets the alarm.
func (s *Service) watch(ctx context.Context) {
	var read wal.Position
	alarm := alarmState{set: s.o.Alarm}
	for ctx.Err() == nil {
		committed := s.o.Committed()
		tm := s.liveTerm(ctx)
		if tm == nil {
			read = s.followState(read)
		} else {
			read = wal.Position{}
			tm.expireRelay()
		}
		published := s.published.next()
		alarm.update(tm)
		if s.Unfinished() || s.Gate() != nil {
			_ = sleep.For(ctx, watchUnfinished)
			continue
		}
		sleep.AtMost(ctx, watchBusy, published)
		if !s.Unfinished() && (tm != nil || read.LSN >= s.o.Log.End().LSN) {
			sleep.AtMost(ctx, watchIdle, committed)
		}
	}
}

// liveTerm returns the current term, unless the node has lost its role.
func (s *Service) liveTerm(ctx context.Context) *term {
	tm := s.term.Load()
	// A term begins just before Active is true, so the sequencer has the last word.
	if tm == nil || s.o.Active() || s.awaitApplied(ctx) == nil {
		return tm
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	tm.end(errRoleChanged)
	s.term.CompareAndSwap(tm, nil)
	return s.term.Load()
}

// followState publishes a standby's marks, unless its state is still at the position last read. It
// returns the position that it has read.
func (s *Service) followState(last wal.Position) wal.Position {
	s.mu.Lock()
	defer s.mu.Unlock()
	at, err := s.appliedPosition()
	if err != nil || at == last || s.term.Load() != nil {
		return last
	}
	// A standby that cannot read its state serves no reads, and the active guards the writes.
	m, err := s.appliedMarks()
	if err != nil {
		return last
	}
	s.publishLocked(&m)
	return at
}
