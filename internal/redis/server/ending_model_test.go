package server

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/internal/redis/commands"
	"repld/internal/redis/conn"
	"repld/internal/redis/ending"
	"repld/test/support/bubble"
	"repld/test/support/testenv"
)

// The reasons for which a connection ends, by what they mean for its commands.
var (
	clientLeaves = []ending.Reason{ending.InputClosed, ending.OutputFailed}
	closedLater  = []ending.Reason{ending.Drained, ending.MessagesLost}
	closedAtOnce = []ending.Reason{
		ending.Killed, ending.LoginInvalid, ending.OverLimit, ending.Quit, ending.ProtocolError,
		ending.Refused, ending.Abandoned, ending.Unanswered, ending.StateUnknown, ending.SocketClosed,
	}
)

func endingReasons() []ending.Reason {
	return testenv.Size(
		[]ending.Reason{ending.InputClosed, ending.Drained, ending.Killed},
		slices.Concat(clientLeaves, closedLater, closedAtOnce))
}

const (
	probeWrite = "INCRBY n 7777777\r\n"
	probePop   = "BLPOP q 0\r\n"
	// lateWrite arrives after the reason was recorded.
	lateWrite = "SET late 1\r\n"
)

// R21, R25: each reason is recorded at each point of each way through a session.
func TestConnectionEndsAtEveryPoint(t *testing.T) {
	for a := actProtocolError; a <= actRunAlone; a++ {
		if a != actNeedInput && !slices.ContainsFunc(endingScenarios, func(c endingScenario) bool { return c.action == a }) {
			t.Errorf("no scenario has action %d", a)
		}
	}
	for _, c := range endingScenarios {
		for _, probe := range []string{probeWrite, probePop} {
			if (c.onlyPop && probe != probePop) || (c.onlyWrite && probe == probePop) {
				continue
			}
			bubble.Run(t, c.name+"/"+strings.Fields(probe)[0], func(t *testing.T) {
				newEndingModel(t).checkScenario(c, probe)
			})
		}
	}
}

func (m *endingModel) checkScenario(c endingScenario, probe string) {
	if strings.HasPrefix(c.input, "PUBLISH") {
		m.subscribe()
	}
	if c.setup != nil {
		c.setup(m)
	}
	seen := map[action]bool{}
	for _, onLoop := range []bool{true, false} {
		plan := endingPlan{endingScenario: c, probe: probe, onLoop: onLoop, points: -1}
		open := m.run(plan)
		// No batch is held if the scheduler lets its result arrive before Step returns.
		for try := 0; c.probeFollows && onLoop && !open.actions[actHold] && try < 20; try++ {
			open = m.run(plan)
		}
		if open.hasEffect() == c.refused {
			m.t.Fatalf("without an end: replies %.200q", open.replies)
		}
		maps.Copy(seen, open.actions)
		for _, plan.reason = range endingReasons() {
			m.checkEachPoint(plan)
		}
	}
	if !seen[c.action] {
		m.t.Errorf("action %d is not among %v", c.action, seen)
	}
}

func (m *endingModel) checkEachPoint(plan endingPlan) {
	for plan.points = 0; ; plan.points++ {
		r := m.run(plan)
		if !r.recorded {
			return
		}
		if fault := r.fault(); fault != "" {
			m.t.Fatalf("%v at point %d (on a loop: %t): %s; the replies end in %q",
				plan.reason, plan.points, plan.onLoop, fault, r.replies[max(0, len(r.replies)-200):])
		}
	}
}

// endingPlan says how one run begins, and why and when its connection ends.
type endingPlan struct {
	endingScenario
	probe  string
	onLoop bool
	reason ending.Reason
	points int // that pass before the reason is recorded
}

// endingRun drives one session as package conn would, and ends its connection at one point.
type endingRun struct {
	endingPlan
	m *endingModel
	s *Session

	release     func() // nil unless the session is obstructed
	waits       int    // that have begun
	actions     map[action]bool
	replies     string
	lastState   conn.State
	recorded    bool
	beforeInput bool // it was recorded before the session took any command
	obstructed  bool // when the reason was recorded
	hadEffect   bool // then, once a request in flight had arrived
}

func (m *endingModel) run(c endingPlan) *endingRun {
	r := &endingRun{endingPlan: c, m: m, actions: map[action]bool{}}
	m.messages.Store(0)
	m.write(func(p *peer) { p.pipeline("DEL n q late", "RPUSH q job") })
	if c.standby {
		m.connect(m.standby).do("GET n") // leaves an idle link
		r.s = newSession(m.standby, 1000, "here", "there", false)
		r.s.fwd.mode = forwardAlways
	} else {
		r.s = newSession(m.active, 1000, "here", "there", false)
		point := r.point
		m.beforeSubmit.Store(&point)
	}
	if c.prepare != nil {
		c.prepare(m, r.s)
	}
	if c.obstruct != nil {
		r.release = c.obstruct(m)
	}
	r.drive()
	m.beforeSubmit.Store(nil)
	r.s.Close()
	r.s.end.Record(ending.SocketClosed)
	r.removeObstacle()
	passTime(simulatedWait) // for any write that is late
	return r
}

func (r *endingRun) drive() {
	s, ctx := r.s, r.m.t.Context()
	s.SetOnLoop(r.onLoop)
	s.Input().Feed([]byte(r.input))
	probe := []byte(r.probe)
	if !r.probeFollows {
		s.Input().Feed(probe)
		probe = nil
	}
	r.point()
	r.beforeInput = r.recorded
	s.prepareBatch() // so that the next point lies within the first Step
	for late := []byte(lateWrite); ; {
		r.point()
		r.lastState = s.Step(ctx)
		r.actions[s.action] = true
		switch r.lastState {
		case conn.Waiting:
			probe = r.submitAhead(probe)
			r.await(func() { <-s.ResultReady() })
			s.TrySettleBatch()
		case conn.Blocking:
			if s.inLoop {
				s.SetOnLoop(false)
				continue
			}
			r.flush()
			r.point()
			r.await(func() { s.RunBlocking(ctx) })
		case conn.Closing:
			r.flush()
			return
		case conn.NeedInput:
			r.flush()
			if probe == nil && (late == nil || !r.recorded) {
				return
			}
			s.Input().Feed(probe)
			if probe = nil; r.recorded {
				s.Input().Feed(late)
				late = nil
			}
		case conn.Deliver:
			r.flush()
		case conn.Flush:
			if len(s.Output()) > commands.ChunkBytes {
				r.flush()
			}
		}
	}
}

// submitAhead gives the session input while it waits for a commit, if it takes any. It returns what
// is left of that input.
func (r *endingRun) submitAhead(input []byte) []byte {
	if input == nil || !r.s.inLoop {
		return input
	}
	// The fake backend reports each result at once, and a batch is held only until it has one.
	bubble.Settle()
	result := r.s.submission.result
	result.arrived.Store(false)
	defer result.arrived.Store(true)
	if !r.s.HoldBatch() {
		return input
	}
	r.actions[actHold] = true
	r.s.Input().Feed(input)
	r.point()
	r.actions[r.s.nextAction()] = true
	r.s.SubmitAhead(r.m.t.Context())
	return nil
}

// await runs wait. It has a point when the wait begins, and one when it has lasted. The obstacle
// goes after that, or after a few short waits.
func (r *endingRun) await(wait func()) {
	const maxWaits = 4
	done := make(chan struct{})
	go func() {
		defer close(done)
		wait()
	}()
	for _, d := range []time.Duration{0, 10 * simulatedLatency} {
		passTime(d)
		if !isClosed(done) {
			r.point()
		}
	}
	r.waits++
	if !isClosed(done) || r.waits == maxWaits {
		r.removeObstacle()
	}
	<-done
}

func (r *endingRun) removeObstacle() {
	if release := r.release; release != nil {
		r.release = nil
		release()
	}
}

func (r *endingRun) flush() {
	r.replies += string(r.s.Output())
	r.s.ClearOutput()
	r.s.OutputQueued()
}

// point records the reason if its turn has come.
func (r *endingRun) point() {
	if r.points--; r.points != -1 {
		return
	}
	r.recorded, r.obstructed = true, r.release != nil
	r.hadEffect = r.hasEffect()
	r.s.end.Record(r.reason)
	inFlight := r.s.fwd.request.done() != nil
	passTime(10 * simulatedLatency)
	if inFlight { // CLIENT KILL waits for it
		r.hadEffect = r.hasEffect()
	}
}

// hasEffect reports whether the probe has changed the data of the active.
func (r *endingRun) hasEffect() bool {
	if r.probe == probeWrite {
		return r.m.exists("n")
	}
	isPushed := r.release == nil || !strings.HasPrefix(r.name, "empty list")
	return isPushed && !r.m.exists("q")
}

func (m *endingModel) exists(key string) bool {
	v := m.state.store.View(time.Now())
	defer func() { _ = v.Close() }()
	_, found, err := v.Lookup([]byte(key))
	if err != nil {
		m.t.Error(err)
	}
	return found
}

// fault returns the rule that a finished run has broken, or "".
func (r *endingRun) fault() string {
	var (
		byClient = slices.Contains(clientLeaves, r.reason)
		atOnce   = slices.Contains(closedAtOnce, r.reason)
		effect   = r.hasEffect()
		late     = effect && !r.hadEffect
		answered = strings.Contains(r.replies, ":7777777\r\n") || strings.Contains(r.replies, "job\r\n")
		mustRun  = byClient && r.probe == probeWrite && !r.refused && !(r.holds && r.obstructed)
	)
	switch {
	case effect != answered:
		return fmt.Sprintf("the probe has an effect: %t, and its reply: %t", effect, answered)
	case strings.HasPrefix(r.input, "PUBLISH") && strings.HasPrefix(r.replies, ":1") != (r.m.messages.Load() == 1):
		return "a message was answered and not delivered, or the reverse"
	case late && atOnce:
		return "a command has run after the connection was closed"
	case r.beforeInput && !byClient && effect:
		return "a command was started after the connection was closed"
	case late && r.probe == probePop:
		return "an element was taken after the client had left"
	case late && r.standby && !byClient:
		return "a request was forwarded after the connection was closed"
	case late && byClient && r.holds && r.obstructed:
		return "a command has outwaited its client"
	case mustRun && !effect:
		return "the write of a client that has hung up was dropped"
	case !byClient && (r.lastState != conn.Closing || r.m.exists("late")):
		return "the session has gone on with new input"
	case r.probe == probePop && r.holds && r.input == "" && strings.HasPrefix(r.replies, "-"):
		return "a blocking command has got an error, on which some workers exit"
	}
	return ""
}

// R21: however the active ends a link, each command that the standby has sent on it runs once and
// gets its reply. Only a link that is cut leaves an outcome to be asked for.
func TestLinkEndsAtEveryPoint(t *testing.T) {
	const pushes = 3
	obstacles := map[string]func(*endingModel) func(){
		"none": nil, "pause": (*endingModel).pause, "gate": (*endingModel).holdGate,
	}
	for name, obstruct := range obstacles {
		bubble.Run(t, name, func(t *testing.T) {
			m := newEndingModel(t)
			for _, reason := range endingReasons() {
				for point := range pushes + 1 {
					m.direct.do("DEL q")
					got := m.endLink(reason, point, obstruct, strings.Repeat("RPUSH q job\r\n", pushes), pushes)
					if want := []string{":1", ":2", ":3"}; !slices.Equal(got, want) {
						t.Fatalf("%v at point %d: replies %q", reason, point, got)
					}
					expect(t, m.direct.pipeline("LLEN q"), ":3")
				}
			}
		})
	}
}

// endLink sends commands through the standby, and returns their n replies. It records reason for
// the links on the active, after so many commands, or during the obstacle.
func (m *endingModel) endLink(
	reason ending.Reason, after int, obstruct func(*endingModel) func(), commands string, n int,
) (replies []string) {
	endLinks := func() {
		for _, s := range m.active.sessions() {
			if s.relayed {
				s.end.Record(reason)
			}
		}
	}
	hook := func() {
		if after--; after == -1 && obstruct == nil {
			endLinks()
		}
	}
	m.beforeSubmit.Store(&hook)
	m.afterCommand.Store(&hook)
	defer m.beforeSubmit.Store(nil)
	defer m.afterCommand.Store(nil)
	client := m.connect(m.standby)
	if obstruct == nil {
		client.send(commands)
	} else {
		release := obstruct(m)
		client.send(commands)
		passTime(10 * simulatedLatency)
		endLinks()
		passTime(10 * simulatedLatency)
		release()
	}
	for range n {
		replies = append(replies, client.reply())
	}
	return replies
}
