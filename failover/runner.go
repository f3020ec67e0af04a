package failover

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/quiesce"
	"repld/wal"
)

// RunnerOptions configures a Runner. Node, Nodes, Host, Fence, Store and Next are required.
type RunnerOptions struct {
	Node  string          // this node's name
	Nodes []string        // all configured data nodes, including this one
	Among func() []string // returns the current data nodes; default Nodes
	Host  Host            // executes the actions
	Fence *Fence          // this node's fence
	Store Store           // token store
	// Next returns the sync set with which this node starts an epoch. Its Version is ignored, as is
	// this node if it is listed.
	Next   func() wal.SyncSet
	Bounds StepTimeouts     // timeout of each step
	Tick   time.Duration    // resolution of the timeouts, default 100 ms
	Bell   *quiesce.Signal  // the group's activity signal; nil never quiesces
	Now    func() time.Time // timestamps the token for display; default time.Now
	Logger *slog.Logger     // default discards
	// SaveFirstEpoch durably stores what the Host reports as [Answer.FirstEpoch]. Without it, a
	// first promotion that is interrupted may have to be repeated with Bootstrap.
	SaveFirstEpoch func(wal.Epoch) error
	// Heartbeats returns the last heartbeat of each node, including this one. While they show that
	// a copy advances, a promotion keeps waiting for it. It may be nil.
	Heartbeats func() map[string]Beat
}

// EnsureDefaults sets unset fields to their defaults.
func (o *RunnerOptions) EnsureDefaults() {
	o.Bounds.EnsureDefaults()
	if o.Tick == 0 {
		o.Tick = 100 * time.Millisecond
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Among == nil {
		o.Among = func() []string { return o.Nodes }
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

// Validate returns an error if an option is invalid.
func (o *RunnerOptions) Validate() error {
	if o.Host == nil || o.Fence == nil || o.Store == nil || o.Next == nil || o.Tick < 0 {
		return fmt.Errorf("runner: %w: host, fence, store and next are required", ErrInvalid)
	}
	if !slices.Contains(o.Nodes, o.Node) {
		return fmt.Errorf("runner: %w: node %q is not one of %s", ErrInvalid, o.Node, formatNames(o.Nodes))
	}
	return nil
}

// PromoteOptions are the parameters of a promotion request.
type PromoteOptions struct {
	// Kept in the token and in the epoch-start record.
	Reason string `json:"reason"`
	// AllowDataLoss accepts the loss of writes that R5 cannot prove safe.
	AllowDataLoss bool `json:"allow_data_loss"`
	Bootstrap     bool `json:"bootstrap"`        // this is a new cluster
	K             *int `json:"k,omitempty"`      // overrides the configured k for the new epoch
	Vacant        bool `json:"vacant,omitempty"` // refuse if the active responds after all
	Shrink        bool `json:"shrink,omitempty"` // lower k if too few members can ack soon
	// Unproven says that the caller knows of writes that the nodes do not; see DecisionInput.
	Unproven bool `json:"unproven,omitempty"`
	// Above is an epoch that the caller knows to have been in use; the new epoch is higher.
	Above wal.Epoch `json:"above,omitempty"`
	// Cut requests a point-in-time promotion and consents to discarding the later records.
	Cut *Cut `json:"cut,omitempty"`

	// Surveyed is a result of Prepare, with which the promotion skips its survey. A stale result
	// can only make the promotion fail, because the token is acquired by compare-and-set on the
	// surveyed revision and only the answers to the fence are binding.
	Surveyed *SurveyDone `json:"-"`
}

// Result is the result of a promotion. A switchover sets only Epoch.
type Result struct {
	Epoch   wal.Epoch `json:"epoch"`
	Already bool      `json:"already"` // the node was already active; nothing was done
	Start   wal.LSN   `json:"start"`   // LSN of the epoch-start record
	Plan    Plan      `json:"plan"`
}

// RoleChange is one change of role. Epoch is the one that the node holds or held, 0 for a standby
// that held none.
type RoleChange struct {
	Old    Role      `json:"old"`
	New    Role      `json:"new"`
	Epoch  wal.Epoch `json:"epoch"`
	Reason string    `json:"reason"`
}

// Runner owns the Machine of one group and executes its actions on the Host. Its methods are safe
// for concurrent use. Requests are processed only while Run is running.
type Runner struct {
	o      RunnerOptions
	status atomic.Pointer[machineStatus]
	lastID atomic.Uint64
	ended  chan struct{} // closed when Run shuts down

	requests    chan roleRequest // to the loop
	completions chan Event       // from the jobs
	urgent      chan struct{}

	inbox struct { // urgent events, posted without blocking
		sync.Mutex
		higher *HigherEpochSeen // highest epoch reported
		failed *StoreFailed     // first failure reported
	}
	subs struct {
		sync.Mutex
		nextID int
		fns    map[int]func(RoleChange)
	}

	// owned by the loop
	machine *Machine
	waiting map[uint64]roleRequest
	jobs    jobs
}

// machineStatus is a snapshot of the machine for other goroutines.
type machineStatus struct {
	role  Role
	epoch wal.Epoch
}

// roleRequest is one call of Promote, Demote or Switchover. Its channels are buffered, so the loop
// never waits for a caller.
type roleRequest struct {
	id       uint64
	event    Event
	progress chan string
	reply    chan Report
}

// NewRunner returns a runner in the standby role and subscribes it to the fence.
func NewRunner(o RunnerOptions) (*Runner, error) {
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}
	r := &Runner{o: o, ended: make(chan struct{}), requests: make(chan roleRequest), completions: make(chan Event),
		urgent: make(chan struct{}, 1), waiting: make(map[uint64]roleRequest)}
	r.subs.fns = make(map[int]func(RoleChange))
	r.machine = NewMachine(MachineOptions{Node: o.Node, Nodes: o.Nodes, Shared: o.Store.Shared(), Bound: r.timeoutTicks})
	r.status.Store(&machineStatus{role: r.machine.Role()})
	r.jobs.init(r)
	o.Fence.OnRise(r.HigherEpoch)
	return r, nil
}

// timeoutTicks returns a stage's timeout in ticks. The minimum is two, so that a stage that starts
// just before a tick does not expire immediately.
func (r *Runner) timeoutTicks(s string) int {
	b := r.o.Bounds
	d := map[stage]time.Duration{stageSurvey: b.Survey, stageToken: b.Token, stageFence: b.Fence,
		stageFastForward: b.FastForward, stageEpochStart: b.EpochStart, stageReplay: b.Replay, stageDrain: b.Drain,
		stageHandOver: b.HandOver, stageStopWriter: b.StopWriter}[stage(s)]
	return max(2, int(d/r.o.Tick))
}

// Role returns this node's role. It may not reflect a higher epoch that was just persisted, so use
// the Fence to decide what may be written.
func (r *Runner) Role() Role { return r.status.Load().role }

// Epoch returns the epoch that this node holds while candidate, active or fenced. Otherwise it
// returns the fence's epoch.
func (r *Runner) Epoch() wal.Epoch {
	if s := r.status.Load(); s.epoch != 0 {
		return s.epoch
	}
	return r.o.Fence.Epoch()
}

// CatchingUp reports whether a promotion of this node has been waiting for more than a moment for
// its own log or a standby's to catch up.
func (r *Runner) CatchingUp() bool { return r.jobs.catchingUp.Load() }

// Subscribe calls fn for each role change, in order, on the runner's goroutine. fn must not block
// or call a blocking method of the runner. Call cancel to unsubscribe.
func (r *Runner) Subscribe(fn func(RoleChange)) (cancel func()) {
	r.subs.Lock()
	defer r.subs.Unlock()
	id := r.subs.nextID
	r.subs.nextID++
	r.subs.fns[id] = fn
	return func() {
		r.subs.Lock()
		defer r.subs.Unlock()
		delete(r.subs.fns, id)
	}
}

// Promote makes this node active. The error is a *RefusedError if R5 is not met, or else ErrBusy,
// ErrFenced, ErrTimeout or the error of a step. On a node that is already active, Promote succeeds
// and sets Result.Already.
//
// progress may be nil; it is called on the caller's goroutine. If ctx ends, Promote returns, but a
// promotion in progress runs to completion.
func (r *Runner) Promote(ctx context.Context, o PromoteOptions, progress func(string)) (Result, error) {
	id := r.lastID.Add(1)
	rep, err := r.submit(ctx, roleRequest{id: id, event: PromoteRequested{ID: id, Options: o, Next: r.nextSyncSet(o), Nodes: r.o.Among()}}, progress)
	if err != nil {
		return Result{}, err
	}
	return rep.Result, rep.Err
}

// Plan is a dry run of Promote. It returns the decision and has no side effects.
func (r *Runner) Plan(ctx context.Context, o PromoteOptions) (Plan, error) {
	plan, _, err := r.surveyAndDecide(ctx, o)
	return plan, err
}

// Prepare runs the survey of a promotion in advance, without side effects. Pass the result promptly
// in PromoteOptions.Surveyed. A *RefusedError means that Promote would be refused now.
func (r *Runner) Prepare(ctx context.Context, o PromoteOptions) (*SurveyDone, error) {
	plan, seen, err := r.surveyAndDecide(ctx, o)
	if err == nil && !plan.Allowed {
		err = &RefusedError{Plan: plan, Phase: string(stageSurvey)}
	}
	return &seen, err
}

func (r *Runner) surveyAndDecide(ctx context.Context, o PromoteOptions) (Plan, SurveyDone, error) {
	ctx, cancel := context.WithTimeout(ctx, r.o.Bounds.Survey)
	defer cancel()
	seen := r.jobs.survey(ctx, Survey{})
	if seen.Err != nil {
		return Plan{}, seen, seen.Err
	}
	return Decide(DecisionInput{Candidate: r.o.Node, Nodes: r.o.Among(), Answers: seen.Answers, Token: seen.Token,
		Shared: r.o.Store.Shared(), Next: r.nextSyncSet(o), AllowDataLoss: o.AllowDataLoss, Unproven: o.Unproven, Above: o.Above,
		Bootstrap: o.Bootstrap, Cut: o.Cut, Shrink: o.Shrink}), seen, nil
}

// Demote makes an active node a standby, or aborts a promotion in progress. In-flight writes get an
// unknown outcome unless they commit before the writer stops. On a standby, Demote succeeds
// immediately.
func (r *Runner) Demote(ctx context.Context, reason string) error {
	id := r.lastID.Add(1)
	rep, err := r.submit(ctx, roleRequest{id: id, event: DemoteRequested{ID: id, Reason: reason}}, nil)
	if err != nil {
		return err
	}
	return rep.Err
}

// Switchover transfers the active role to another node and returns that node's new epoch. After any
// error other than ErrFenced, this node is still active and writes resume. After a
// *HandOverError, the target may yet take over.
func (r *Runner) Switchover(ctx context.Context, to, reason string, progress func(string)) (wal.Epoch, error) {
	id := r.lastID.Add(1)
	rep, err := r.submit(ctx, roleRequest{id: id, event: SwitchoverRequested{ID: id, To: to, Reason: reason, Nodes: r.o.Among()}}, progress)
	if err != nil {
		return 0, err
	}
	return rep.Result.Epoch, rep.Err
}

// HigherEpoch notifies the runner that the fence has persisted holder's epoch. It does not block.
// The fence calls it automatically.
func (r *Runner) HigherEpoch(epoch wal.Epoch, holder string) {
	r.inbox.Lock()
	if h := r.inbox.higher; h == nil || epoch > h.Epoch {
		r.inbox.higher = &HigherEpochSeen{Epoch: epoch, Holder: holder}
	}
	r.inbox.Unlock()
	r.wake()
}

// Failed notifies the runner that the log, the state or the epoch file has failed. The node then
// steps down and exits (R10). Failed does not block, and only the first error is kept.
func (r *Runner) Failed(err error) {
	r.inbox.Lock()
	if r.inbox.failed == nil {
		r.inbox.failed = &StoreFailed{Err: err}
	}
	r.inbox.Unlock()
	r.wake()
}

func (r *Runner) wake() {
	select {
	case r.urgent <- struct{}{}:
	default:
	}
}

// nextSyncSet returns the configured sync set with the requested k.
func (r *Runner) nextSyncSet(o PromoteOptions) wal.SyncSet {
	set := r.o.Next()
	set.Version = 0
	if o.K != nil {
		set.K = *o.K
	}
	return set
}

// submit sends a request to the loop and waits for its report.
func (r *Runner) submit(ctx context.Context, q roleRequest, progress func(string)) (Report, error) {
	q.progress, q.reply = make(chan string, 16), make(chan Report, 1)
	select {
	case r.requests <- q:
	case <-r.ended:
		return Report{}, ErrClosed
	case <-ctx.Done():
		return Report{}, ctx.Err()
	}
	for {
		select {
		case text := <-q.progress:
			if progress != nil {
				progress(text)
			}
		case rep := <-q.reply:
			drainProgressMessages(q.progress, progress)
			return rep, nil
		case <-ctx.Done():
			return Report{}, fmt.Errorf("stopped waiting, but the request continues in the background: %w", ctx.Err())
		}
	}
}

// drainProgressMessages delivers the progress messages that were queued before the report.
func drainProgressMessages(messages chan string, progress func(string)) {
	for progress != nil {
		select {
		case text := <-messages:
			progress(text)
		default:
			return
		}
	}
}
