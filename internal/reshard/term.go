package reshard

import (
	"context"
	"sync"
	"sync/atomic"

	"repld/internal/base/chanmutex"
	"repld/internal/reshard/protocol"
)

// term lasts from a promotion of this node until it loses the role. Every record is written through
// a term, so work that stalled while the role was elsewhere cannot continue when it returns (R24).
type term struct {
	*Service
	ctx     context.Context
	end     context.CancelCauseFunc
	history history
	// The file has kept the group closed ever since it lost records, if it has lost any.
	guarded bool

	updating  chanmutex.Mutex // held from a change of the marks until it is published
	operating chanmutex.Mutex // held by a check or a cut-over
	unsettled chan struct{}   // capacity 1; the outcome of an update is unknown

	readers  readers  // of this source
	pairs    pairs    // of this target
	problems problems // of this coordinator

	relayFailures problems // of this coordinator, by source

	lastCheck atomic.Pointer[checkJob]
	cutOvers  atomic.Int32  // that are running
	relayed   relayedStream // into this source; guarded by Service.mu

	jobs struct {
		sync.Mutex // orders Go and Wait
		sync.WaitGroup
		closed bool // Wait has been called
	}
}

var errRoleChanged = protocol.Errorf(protocol.CodeNotActive, "the active changed during the operation: repeat the command")

func newTerm(s *Service) *term {
	tm := &term{
		Service: s, history: history{origin: s.o.Origin(), wasCut: s.o.WasCut},
		updating: chanmutex.New(), operating: chanmutex.New(), unsettled: make(chan struct{}, 1),
	}
	tm.guarded = s.file.Load().message != nil && s.o.FirstAfterCut()
	tm.ctx, tm.end = context.WithCancelCause(s.ctx)
	return tm
}

// run does the background work of the term, and returns when all of it has ended.
func (tm *term) run() {
	// No role may act on a doubt or an unsure phase before that is committed.
	if uninvolved := tm.marks.Load().empty() && tm.Gate() == nil; uninvolved || tm.settle() {
		tm.spawn(func() { runStages(tm, tm.targetStage, tm.runTarget) })
		tm.spawn(func() { runStages(tm, tm.coordinatorStage, tm.runCoordinator) })
	}
	for await(tm.ctx, tm.unsettled) {
		tm.settle()
	}
	tm.jobs.Lock()
	tm.jobs.closed = true
	tm.jobs.Unlock()
	tm.jobs.Wait()
}

// spawn runs job in the background. It returns false if the term has ended.
func (tm *term) spawn(job func()) bool {
	tm.jobs.Lock()
	defer tm.jobs.Unlock()
	if tm.jobs.closed || tm.ctx.Err() != nil {
		return false
	}
	tm.jobs.Go(job)
	return true
}

// bind returns a context that also ends with the term.
func (tm *term) bind(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(tm.ctx, func() { cancel(errRoleChanged) })
	return ctx, func() { stop(); cancel(nil) }
}

// runStages calls work for each stage that the marks go through, one at a time. Its context ends
// with the stage.
func runStages[S any](tm *term, stageOf func(*marks) S, work func(context.Context, S)) {
	for tm.ctx.Err() == nil {
		stage := stageOf(tm.marks.Load())
		ctx, cancel := context.WithCancel(tm.ctx)
		var worker sync.WaitGroup
		worker.Go(func() { work(ctx, stage) })
		tm.awaitMarks(tm.ctx, func(m *marks) bool { return !equal(stageOf(m), stage) })
		cancel()
		worker.Wait()
	}
}

// awaitMarks waits until the published marks meet a condition. It returns false if ctx ends first.
func (s *Service) awaitMarks(ctx context.Context, holds func(*marks) bool) bool {
	for {
		published := s.published.next()
		if holds(s.marks.Load()) {
			return true
		}
		if !await(ctx, published) {
			return false
		}
	}
}
