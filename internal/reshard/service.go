package reshard

import (
	"context"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"repld/internal/base/chanmutex"
	"repld/internal/redis/backend"
	"repld/internal/reshard/protocol"
	"repld/wal"
)

// Service plays the roles of one group in a reshard, on one data node.
type Service struct {
	o    Options
	ctx  context.Context // ends with Run
	stop context.CancelFunc

	// mu orders all changes of the fields below, and is held while a closed gate opens. It is taken
	// after term.updating and before the sequencer's lock, and never while a record commits.
	mu        chanmutex.Mutex
	term      atomic.Pointer[term] // nil on a standby
	marks     atomic.Pointer[marks]
	file      atomic.Pointer[movedFile]
	gate      atomic.Pointer[backend.Gate] // term.update also closes it, without mu
	published signal                       // after each change of them
	terms     sync.WaitGroup
}

// New reads the marks, so that [Service.Gate] is right before clients connect.
func New(o Options) *Service {
	s := &Service{o: o, mu: chanmutex.New()}
	s.ctx, s.stop = context.WithCancel(context.Background())
	s.marks.Store(&marks{})
	s.file.Store(&movedFile{})
	if !o.Sandbox {
		s.file.Store(readMovedFile(o.FS, o.MovedFile))
		s.publishLocked(s.marks.Load()) // the file also counts for a node without a state
		s.followState(wal.Position{})
	}
	return s
}

// Gate implements [backend.Resharder].
func (s *Service) Gate() *backend.Gate { return s.gate.Load() }

// Suspended reports whether keys must neither expire nor be evicted.
func (s *Service) Suspended() bool { return s.Gate() != nil }

// Loading reports whether the group is a target that has not opened.
func (s *Service) Loading() bool { return isClosedTarget(s.marks.Load().target) }

// Unfinished reports whether the group takes part in a reshard.
func (s *Service) Unfinished() bool { return s.marks.Load().unfinished(s.o.Cluster) }

// UnfinishedIn is like [Service.Unfinished], for the marks that a state or a record sees.
func (s *Service) UnfinishedIn(state settings) (bool, error) {
	m, err := readMarks(state)
	return m.unfinished(s.o.Cluster), err
}

// CredentialsInUse returns the directories that this node needs if it is, or becomes, the active.
func (s *Service) CredentialsInUse() (dirs []string) {
	m := s.marks.Load()
	if m.target.Phase == protocol.Copying {
		dirs = append(dirs, m.plan.From.Credentials)
	}
	if c := m.coordinator; m.coordinates(s.o.Cluster) && !isOver(c) {
		dirs = append(dirs, c.Plan.From.Credentials, c.Plan.To.Credentials)
	}
	return slices.DeleteFunc(slices.Compact(dirs), func(dir string) bool { return dir == "" })
}

// NeedsLogAfter returns the oldest position from which a target has recently read the log.
func (s *Service) NeedsLogAfter() (wal.LSN, bool) {
	if tm := s.term.Load(); tm != nil && isLiveSource(s.marks.Load().source) {
		return tm.readers.oldest()
	}
	return 0, false
}

// OnPromoted begins a term, and freezes the sequencer if the marks call for it. It must be called
// before the sequencer admits a record of the new epoch.
func (s *Service) OnPromoted() {
	if s.o.Sandbox {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	tm := newTerm(s)
	if old := s.term.Swap(tm); old != nil {
		old.end(errRoleChanged)
	}
	if m, err := s.appliedMarks(); err != nil {
		s.o.Logger.Error("failed to read the marks of reshards; clients are held", "error", err)
		s.setGateLocked(unreadableGate(err))
	} else {
		tm.complete(&m)
		s.publishLocked(&m)
	}
	if s.ctx.Err() == nil {
		s.terms.Go(tm.run)
	}
}

// Run keeps the gate and the alarm up to date until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	if s.o.Sandbox {
		<-ctx.Done()
		return nil
	}
	var reporter sync.WaitGroup
	reporter.Go(func() { s.reportGate(ctx) })
	s.watch(ctx)
	reporter.Wait()
	s.mu.Lock()
	s.stop()
	s.mu.Unlock()
	s.terms.Wait()
	return nil
}

// reportGate calls GateChanged from one goroutine, so that the calls are in order.
func (s *Service) reportGate(ctx context.Context) {
	var reported *backend.Gate
	for {
		changed := s.published.next()
		if gate := s.Gate(); gate != reported {
			reported = gate
			s.o.GateChanged(gate)
		}
		if !await(ctx, changed) {
			return
		}
	}
}

// publishLocked makes m the marks of this node, and sets the gate and the freeze accordingly.
func (s *Service) publishLocked(m *marks) {
	s.marks.Store(m)
	s.dropEndedFileLocked(m)
	gate := m.gate()
	if closed := s.file.Load().gate(m.source); closed != nil {
		gate = closed
	}
	if tm := s.term.Load(); tm != nil && gate != nil && gate.Map != nil {
		relaying := *gate
		relaying.Relay = tm.relayed.name
		gate = &relaying
	}
	s.setGateLocked(gate)
}

// setGateLocked changes the freeze first, so that a client that passes an open gate can write.
func (s *Service) setGateLocked(gate *backend.Gate) {
	if s.term.Load() != nil {
		s.o.SetFrozen(gate != nil)
	}
	if !reflect.DeepEqual(gate, s.Gate()) {
		s.gate.Store(gate)
	}
	s.published.notify()
}
