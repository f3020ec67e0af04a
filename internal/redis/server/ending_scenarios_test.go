package server

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"repld/internal/base/membudget"
	"repld/internal/kv"
	"repld/internal/redis/acl"
	"repld/internal/redis/backend"
	"repld/internal/redis/pubsub"
	"repld/wal"
)

// endingScenario takes a session through one action before its last command, the probe, runs.
type endingScenario struct {
	name    string
	action  action
	standby bool
	input   string // precedes the probe
	// If set, the probe arrives only while the input is being committed.
	probeFollows bool
	// setup runs once, and prepare before each run.
	setup   func(m *endingModel)
	prepare func(m *endingModel, s *Session)
	// obstruct makes the session wait, until the function that it returns is called.
	obstruct func(m *endingModel) (release func())
	// If set, that wait is one that a client which leaves does not sit out.
	holds bool
	// If set, the scenario applies only to the probe that is a blocking pop, or only to the other.
	onlyPop, onlyWrite bool
	// If set, the probe has no effect even on a connection that stays open.
	refused bool
}

var endingScenarios = []endingScenario{
	{name: "plain", action: actSubmit},
	{name: "read first", action: actRead, input: "GET n\r\nKEYS none\r\n"},
	{
		name: "reads in several steps", action: actRead, input: "PUBLISH c m\r\nGET large\r\nGET n\r\n",
		onlyPop: true, setup: (*endingModel).addLargeValue,
	},
	{
		name: "read waits for its confirmation", action: actConfirm, input: "GET n\r\n", onlyPop: true,
		obstruct: func(m *endingModel) func() {
			requests := m.state.requireConfirmations()
			return func() {
				m.state.confirmations.Store(nil)
				for len(requests) > 0 {
					(<-requests)(true)
				}
			}
		},
	},
	{name: "replies first", action: actDeliver, input: "PING\r\n", onlyPop: true},
	{name: "protocol error", action: actProtocolError, input: "*x\r\n", refused: true},
	{name: "held batch", action: actHold, input: "SET k v\r\n", probeFollows: true},
	{name: "behind a held batch", action: actAwaitResult, input: "SET k v\r\n", probeFollows: true, onlyPop: true},
	{name: "alone", action: actRunAlone, input: "WAIT 0 0\r\n"},
	{name: "leaves the loop", action: actLeaveLoop, input: "WAIT 0 0\r\n"},
	{name: "upload", action: actUpload, input: encode("SET", "k", strings.Repeat("x", kv.LargeStringBytes))},
	{name: "streamed reply", action: actStream, input: "KEYS long*\r\n", setup: (*endingModel).addLongKeys},
	{name: "long write", action: actPrecompute, input: "SINTERSTORE d s t\r\n", setup: (*endingModel).addLargeSets},
	{name: "disk", action: actFetch, input: "INCR cold\r\n", prepare: (*endingModel).emptyCaches},
	{
		name: "wrong password", action: actDelayLogin,
		prepare: func(_ *endingModel, s *Session) { s.identity.delayedReply.wait = time.Millisecond },
	},
	{
		name: "subscription", action: actAwaitSubscribes, input: "PUBLISH c m\r\n",
		obstruct: func(m *endingModel) func() {
			pending := m.active.subscribing.begin(time.Hour)
			return func() { m.active.subscribing.end(pending) }
		},
	},
	{
		name: "confirmation", action: actAwaitConfirmations, standby: true,
		prepare: func(_ *endingModel, s *Session) {
			s.pushes.open = func() func([]byte) { return func([]byte) {} }
			s.subscriptions.beginQueueing()
			s.subscriptions.queueChange(pubsub.Change{Topic: pubsub.Topic{Name: "c"}}, nil)
		},
		obstruct: func(m *endingModel) func() {
			last, _ := m.standby.messages.LastChange()
			return func() { m.standby.messages.Confirm(last) }
		},
	},
	{name: "user lease", action: actAwaitLease, input: "AUTH u p\r\n", obstruct: (*endingModel).withholdLease},
	{name: "modules", action: actAskForModules, standby: true, input: "JSON.GET k\r\n"},
	{
		name: "memory", action: actAwaitMemory, holds: true, input: "GET large\r\n",
		setup: (*endingModel).addLargeValue,
		obstruct: func(m *endingModel) func() {
			others := occupy(m.active.opts.Memory, endingBudget)
			return func() { others.Set(0) }
		},
	},
	{name: "pause", action: actAwaitUnpause, holds: true, obstruct: (*endingModel).pause},
	{name: "held gate", action: actAwaitRoute, holds: true, obstruct: (*endingModel).holdGate},
	{
		name: "closed gate", action: actAnswerAtGate, refused: true,
		setup: func(m *endingModel) { m.gate.Store(&backend.Gate{}) },
	},
	{name: "empty list", action: actSubmit, holds: true, onlyPop: true, obstruct: (*endingModel).emptyList},

	{name: "forwarded", action: actForward, standby: true, input: "WAIT 0 0\r\n"},
	{name: "sent from the loop", action: actSendFromLoop, standby: true},
	{name: "queued on the loop", action: actQueueOnLoop, standby: true, onlyPop: true, input: "MULTI\r\nGET n\r\nEXEC\r\n"},
	{
		name: "answered off the loop", action: actAwaitAnswer, standby: true, onlyWrite: true,
		input: "GET large\r\n",
		setup: func(m *endingModel) { m.direct.args("SET", "large", value100k) },
	},
	{
		name: "demoted during a read", action: actForwardReads, standby: true, input: "GET n\r\n",
		onlyPop: true, prepare: (*endingModel).demoteAtNextRead,
	},
	{
		name: "no active", action: actForward, standby: true, holds: true,
		obstruct: func(m *endingModel) func() {
			m.unreachable.Store(true)
			m.standby.links.DropIdle()
			return func() { m.unreachable.Store(false) }
		},
	},
	{
		name: "behind a lost read", action: actForward, standby: true, holds: true, input: "KEYS none\r\n",
		obstruct: func(m *endingModel) func() {
			m.link.Hold(true)
			return func() {
				m.cutLinks()
				m.link.Hold(false)
			}
		},
	},
	{
		name: "behind a recovered push", action: actForward, standby: true, holds: true,
		input: "RPUSH other a\r\nAUTH u p\r\n", obstruct: (*endingModel).loseNextAnswer,
	},
	{name: "pause of the active", action: actForward, standby: true, holds: true, obstruct: (*endingModel).pause},
	{name: "gate of the active", action: actForward, standby: true, holds: true, obstruct: (*endingModel).holdGate},
	{
		name: "empty list on the active", action: actForward, standby: true, holds: true, onlyPop: true,
		obstruct: (*endingModel).emptyList,
	},
}

// endingModel is a pair in which the test can act at each submission and between its commands.
type endingModel struct {
	*simulatedPair
	direct *peer // a client of the active
	// messages counts what a subscriber of the channel c has received.
	messages atomic.Int64

	beforeSubmit, afterCommand atomic.Pointer[func()]
	leaseWithheld, roles       atomic.Pointer[chan struct{}]
	standbyIsActive            atomic.Bool // until its next read
}

const endingBudget = 256 * mib

func newEndingModel(t *testing.T) *endingModel {
	m := &endingModel{simulatedPair: newSimulatedPair(t)}
	m.active = newUnlistenedServer(t, Options{
		Backend: hookedBackend{m.state, m}, Reshard: m.simulatedPair,
		Memory:          membudget.New(membudget.Options{Total: endingBudget}),
		ReplicatedUsers: true, Users: m,
	})
	m.changeRoles()
	m.standby = newUnlistenedServer(t, Options{
		Backend: demotedBackend{newFake(t), m}, Forward: m, Messages: m, ReplicatedUsers: true, Users: m,
	})
	for _, s := range []*Server{m.active, m.standby} {
		s.SetReplicatedUsers(map[string]string{"u": "on >p ~* &* +@all"})
	}
	m.direct = m.connect(m.active)
	return m
}

// subscribe counts the messages of the channel c from now on.
func (m *endingModel) subscribe() {
	subscriber := m.connect(m.active)
	subscriber.do("SUBSCRIBE c")
	_ = subscriber.conn.SetDeadline(time.Time{})
	go func() {
		for _, err := render(subscriber.r); err == nil; _, err = render(subscriber.r) {
			m.messages.Add(1)
		}
	}()
}

func (m *endingModel) pause() (release func()) {
	m.direct.do("CLIENT PAUSE 3600000 WRITE")
	return func() { m.direct.do("CLIENT UNPAUSE") }
}

func (m *endingModel) holdGate() (release func()) {
	m.gate.Store(&backend.Gate{Held: true})
	return func() { m.gate.Store(nil) }
}

// cutLinks closes the active's end of each link.
func (m *endingModel) cutLinks() {
	m.active.mu.Lock()
	defer m.active.mu.Unlock()
	for _, s := range m.active.mu.served {
		m.active.mu.cuts[s.info.ID]()
	}
}

// loseNextAnswer makes the active unreachable as soon as it has executed a command.
func (m *endingModel) loseNextAnswer() (release func()) {
	hook := func() {
		m.afterCommand.Store(nil)
		m.unreachable.Store(true)
		m.cutLinks()
	}
	m.afterCommand.Store(&hook)
	return func() {
		m.afterCommand.Store(nil)
		m.unreachable.Store(false)
	}
}

func (m *endingModel) emptyList() (release func()) {
	m.write(func(c *peer) { c.do("DEL q") })
	return func() { m.write(func(c *peer) { c.do("RPUSH q job") }) }
}

// write lets a client of the active write, whatever obstructs the session under test.
func (m *endingModel) write(commands func(*peer)) {
	gate, hook := m.gate.Swap(nil), m.beforeSubmit.Swap(nil)
	m.direct.resetDeadline()
	commands(m.direct)
	m.gate.Store(gate)
	m.beforeSubmit.Store(hook)
}

func (m *endingModel) addLargeValue() { m.direct.args("SET", "large", strings.Repeat(value100k, 3)) }

func (m *endingModel) addLongKeys() {
	for i := range 10 {
		m.direct.args("SET", fmt.Sprint("long", i, strings.Repeat("x", 30<<10)), "v")
	}
}

func (m *endingModel) addLargeSets() {
	for _, key := range []string{"s", "t"} {
		args := []string{"SADD", key}
		for i := range int(kv.LongEffort) {
			args = append(args, fmt.Sprint(key, i))
		}
		m.direct.args(args...)
	}
}

func (m *endingModel) emptyCaches(*Session) {
	block := strings.Repeat("x", 5000)
	m.direct.args("MSET", "a", block, "cold", "1", "z", block)
	if err := errors.Join(m.state.store.Flush(), m.state.store.Warm()); err != nil {
		m.t.Fatal(err)
	}
	m.state.startSequencer()
}

func (m *endingModel) withholdLease() (release func()) {
	granted := make(chan struct{})
	m.leaseWithheld.Store(&granted)
	return func() {
		m.leaseWithheld.Store(nil)
		close(granted)
	}
}

func (m *endingModel) Leased() bool { return m.leaseWithheld.Load() == nil }

func (m *endingModel) AwaitLease(ctx context.Context) bool {
	if granted := m.leaseWithheld.Load(); granted != nil {
		select {
		case <-*granted:
		case <-ctx.Done():
		}
	}
	return m.Leased()
}

func (*endingModel) Change(context.Context, string, *acl.User, []string, []string, func() bool) (int, error) {
	return 0, backend.MasterDownError()
}

func (m *endingModel) demoteAtNextRead(*Session) { m.standbyIsActive.Store(true) }

func (m *endingModel) Active() bool { return m.standbyIsActive.Load() }

func (m *endingModel) Changed() <-chan struct{} { return *m.roles.Load() }

func (m *endingModel) changeRoles() {
	next := make(chan struct{})
	if former := m.roles.Swap(&next); former != nil {
		close(*former)
	}
}

// demotedBackend is the standby's backend, which serves no reads.
type demotedBackend struct {
	*fakeBackend
	m *endingModel
}

func (b demotedBackend) View(time.Time) (backend.View, error) {
	b.m.standbyIsActive.Store(false)
	return nil, backend.MasterDownError()
}

// hookedBackend is the active's backend, which calls the hooks of the model.
type hookedBackend struct {
	*fakeBackend
	m *endingModel
}

func (b hookedBackend) Submit(
	ctx context.Context, evaluate func(backend.Sequence) error, done func(wal.LSN, error),
) {
	if hook := b.m.beforeSubmit.Load(); hook != nil {
		(*hook)()
	}
	hooked := func(seq backend.Sequence) error { return evaluate(hookedSequence{seq, b.m}) }
	b.fakeBackend.Submit(ctx, hooked, done)
}

type hookedSequence struct {
	backend.Sequence
	m *endingModel
}

func (q hookedSequence) Record(now time.Time, execute func(*kv.Txn) error) error {
	if hook := q.m.afterCommand.Load(); hook != nil {
		defer (*hook)()
	}
	return q.Sequence.Record(now, execute)
}
