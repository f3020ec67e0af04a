package failover

import (
	"fmt"
	"slices"

	"repld/wal"
)

// stage is a step whose completion the machine waits for. Each has a timeout in ticks (R12).
type stage string

const (
	stageNone        stage = ""
	stageSurvey      stage = "survey"
	stageToken       stage = "token"
	stageFence       stage = "fence"
	stageFastForward stage = "fast-forward"
	stageEpochStart  stage = "epoch start"
	stageReplay      stage = "replay"
	stageDrain       stage = "drain"
	stageHandOver    stage = "hand-over"
	stageStopWriter  stage = "stop of the writer"
)

// stagesOfAnySize take longer with more data, so progress restarts their timeouts (R35).
var stagesOfAnySize = []stage{stageFastForward, stageEpochStart, stageReplay}

// MachineOptions configures a Machine.
type MachineOptions struct {
	Node   string   // this node
	Nodes  []string // all configured data nodes, including this one
	Shared bool     // Store.Shared
	// Bound returns the timeout of a stage in ticks. The stages are "survey", "token", "fence",
	// "fast-forward", "epoch start", "replay", "drain", "hand-over" and "stop of the writer".
	Bound func(stage string) int
}

// Machine is the role state machine of one node in one group; see the diagram in the package
// comment. It consumes events and returns actions, without I/O, clocks or goroutines. Only one
// goroutine, normally the Runner's, may call Step.
type Machine struct {
	o     MachineOptions
	role  Role
	epoch wal.Epoch // epoch won by this node while candidate, active or fenced; otherwise 0
	// Numbers promotions, switchovers and step-downs; completions of earlier ones are stale.
	attempt uint64
	wait    pendingStage // stage in progress

	promotion  promotion    // valid while candidate
	switchover switchover   // valid from the request until its report, even across role changes
	stepDown   stepDownPlan // valid while fenced

	lastFollow FollowActive // most recently emitted

	out []Action
}

// pendingStage is a stage in progress and its age in ticks.
type pendingStage struct {
	stage   stage
	attempt uint64
	ticks   int
}

// promotion is the state that a candidate keeps across stages.
type promotion struct {
	id      uint64
	options PromoteOptions
	next    wal.SyncSet
	nodes   []string
	token   Record
	plan    Plan
	start   wal.LSN
}

// switchover is the state of a switchover in progress.
type switchover struct {
	id     uint64
	to     string
	reason string
	wait   pendingStage
}

// stepDownPlan describes what a fenced node does once its writer has stopped.
type stepDownPlan struct {
	follow  string
	epoch   wal.Epoch
	reports []Report // requests that are answered when the node is a standby
	failed  error    // storage error; if set, the node stays fenced (R10)
}

// NewMachine returns a machine in the standby role.
func NewMachine(o MachineOptions) *Machine {
	return &Machine{o: o, role: RoleStandby}
}

// Role returns the current role.
func (m *Machine) Role() Role { return m.role }

// Epoch returns the epoch that this node won, 0 for a standby.
func (m *Machine) Epoch() wal.Epoch { return m.epoch }

// Waits reports whether a stage is in progress, so that the machine needs ticks.
func (m *Machine) Waits() bool {
	return m.wait.stage != stageNone || m.switchover.wait.stage != stageNone
}

// Step processes one event and returns the actions to execute, in order.
func (m *Machine) Step(ev Event) []Action {
	m.out = nil
	switch ev := ev.(type) {
	case Tick:
		m.tick()
	case Progressed:
		m.onProgressed(ev)
	case Drained:
		m.onDrained(ev)
	case HandedOver:
		m.onHandedOver(ev)
	default:
		m.stepRole(ev)
	}
	m.checkInvariants()
	return m.out
}

func (m *Machine) stepRole(ev Event) {
	switch m.role {
	case RoleStandby:
		m.stepStandby(ev)
	case RoleCandidate:
		m.stepCandidate(ev)
	case RoleActive:
		m.stepActive(ev)
	case RoleFenced:
		m.stepFenced(ev)
	}
}

// checkInvariants panics if an invariant that holds between events is violated, which indicates a
// bug in this package.
func (m *Machine) checkInvariants() {
	bad := (m.role == RoleStandby && (m.epoch != 0 || m.wait.stage != stageNone)) ||
		(m.role == RoleActive && (m.epoch == 0 || m.wait.stage != stageNone)) ||
		(m.role == RoleCandidate && m.wait.stage == stageNone)
	if bad {
		panic(fmt.Sprintf("failover: role %s with epoch %d waiting for %q", m.role, m.epoch, m.wait.stage))
	}
}

func (m *Machine) emit(as ...Action) { m.out = append(m.out, as...) }

func (m *Machine) ignore(ev Event, reason string) { m.emit(Ignored{Event: ev, Reason: reason}) }

func (m *Machine) setPendingStage(s stage) { m.wait = pendingStage{stage: s, attempt: m.attempt} }

// acceptCompletion reports whether a completion belongs to the pending stage. If not, it emits
// Ignored.
func (m *Machine) acceptCompletion(w pendingStage, s stage, attempt uint64, ev Event) bool {
	if w.stage == s && w.attempt == attempt {
		return true
	}
	m.ignore(ev, fmt.Sprintf("attempt %d of %s is over", attempt, s))
	return false
}

// become changes the role and cancels the pending stage of the old role.
func (m *Machine) become(role Role, reason string) {
	if m.wait.stage != stageNone {
		m.emit(Cancel{Attempt: m.wait.attempt})
	}
	old := m.role
	m.role, m.wait = role, pendingStage{}
	m.promotion = promotion{}
	m.emit(RoleChanged{RoleChange{Old: old, New: role, Epoch: m.epoch, Reason: reason}})
}

func (m *Machine) becomeStandby(reason string) {
	m.epoch, m.stepDown = 0, stepDownPlan{}
	m.become(RoleStandby, reason)
}

func (m *Machine) becomeCandidate(ev PromoteRequested) {
	m.become(RoleCandidate, "promotion requested: "+ev.Options.Reason)
	m.attempt++
	m.promotion = promotion{id: ev.ID, options: ev.Options, next: ev.Next, nodes: ev.Nodes}
	if ev.Nodes == nil {
		m.promotion.nodes = m.o.Nodes
	}
	m.setPendingStage(stageSurvey)
	if seen := ev.Options.Surveyed; seen != nil {
		m.onSurveyDone(SurveyDone{Attempt: m.attempt, Answers: seen.Answers, Token: seen.Token})
		return
	}
	m.emit(Survey{Attempt: m.attempt})
}

func (m *Machine) becomeActive() {
	p := m.promotion
	m.wait = pendingStage{} // replay is done: nothing to cancel
	m.become(RoleActive, "promoted: "+p.options.Reason)
	m.emit(OpenClients{Epoch: m.epoch},
		Report{ID: p.id, Result: Result{Epoch: m.epoch, Start: p.start, Plan: p.plan}})
}

func (m *Machine) stepStandby(ev Event) {
	switch ev := ev.(type) {
	case Started:
		m.follow(ev.Holder, ev.Epoch)
	case PromoteRequested:
		m.becomeCandidate(ev)
	case DemoteRequested:
		m.emit(Report{ID: ev.ID}) // idempotent: it is not active
	case SwitchoverRequested:
		m.emit(Report{ID: ev.ID, Err: ErrNotActive})
	case HigherEpochSeen:
		m.follow(ev.Holder, ev.Epoch)
	case FenceDone:
		m.staleFenceDone(ev)
	case StoreFailed:
		m.becomeFailed(ev.Err)
	default:
		m.ignore(ev, "this node is a standby")
	}
}

func (m *Machine) stepActive(ev Event) {
	switch ev := ev.(type) {
	case PromoteRequested:
		m.emit(Report{ID: ev.ID, Result: Result{Epoch: m.epoch, Already: true}})
	case DemoteRequested:
		if m.switchover.wait.stage != stageNone {
			m.emit(Report{ID: ev.ID, Err: fmt.Errorf("switchover to %s: %w", m.switchover.to, ErrBusy)})
			return
		}
		m.becomeFenced("demoted: "+ev.Reason, stepDownPlan{epoch: m.epoch, reports: []Report{{ID: ev.ID}}})
	case SwitchoverRequested:
		m.beginSwitchover(ev)
	case HigherEpochSeen:
		m.higherEpochAsActive(ev)
	case StoreFailed:
		m.becomeFailed(ev.Err, m.cancelSwitchover()...)
	default:
		m.ignore(ev, "this node is active")
	}
}

func (m *Machine) higherEpochAsActive(ev HigherEpochSeen) {
	if ev.Epoch <= m.epoch {
		// A higher epoch is not ignored even if it names this node: the VM may have been rolled
		// back with its memory.
		m.ignore(ev, fmt.Sprintf("epoch %d is ours", m.epoch))
		return
	}
	d := stepDownPlan{follow: ev.Holder, epoch: ev.Epoch}
	reason := fmt.Sprintf("epoch %d is held by %s", ev.Epoch, ev.Holder)
	if s := m.switchover; s.wait.stage == stageHandOver && s.to == ev.Holder {
		// The request is answered when the target reports that it is active.
		reason = fmt.Sprintf("switchover to %s in epoch %d", ev.Holder, ev.Epoch)
	} else if s.wait.stage != stageNone {
		for _, r := range m.cancelSwitchover() {
			r.Err = fmt.Errorf("%w: %s", ErrFenced, reason)
			m.emit(r)
		}
	}
	m.becomeFenced(reason, d)
}

// follow makes this node a standby of holder. If holder is this node, there is no active.
func (m *Machine) follow(holder string, epoch wal.Epoch) {
	if holder == m.o.Node {
		holder = ""
	}
	m.lastFollow = FollowActive{Node: holder, Epoch: epoch}
	m.emit(m.lastFollow)
}

// tick ages the pending stages and fails those that time out.
func (m *Machine) tick() {
	if s := &m.switchover.wait; m.tickStage(s) {
		m.failSwitchover(stageTimeoutError(s.stage))
	}
	if !m.tickStage(&m.wait) {
		return
	}
	err := stageTimeoutError(m.wait.stage)
	if m.wait.stage == stageStopWriter {
		m.emit(Cancel{Attempt: m.wait.attempt})
		m.wait = pendingStage{}
		m.onWriterStopFailed(err)
		return
	}
	m.failPromotion(err)
}

func (m *Machine) tickStage(w *pendingStage) bool {
	if w.stage == stageNone {
		return false
	}
	w.ticks++
	return w.ticks >= m.o.Bound(string(w.stage))
}

func stageTimeoutError(s stage) error { return fmt.Errorf("%s: %w", s, ErrTimeout) }

func (m *Machine) onProgressed(ev Progressed) {
	if m.wait.attempt != ev.Attempt || !slices.Contains(stagesOfAnySize, m.wait.stage) {
		m.ignore(ev, "nothing to extend")
		return
	}
	m.wait.ticks = 0
	m.emit(Tell{ID: m.promotion.id, Text: ev.Text})
}
