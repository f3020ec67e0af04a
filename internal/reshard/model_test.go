package reshard

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"testing"

	"repld/internal/reshard/protocol"
)

// The model has a coordinator, a source and two targets, and uses the real transitions. A message
// that was ever sent can arrive at any later time, any number of times. The source and the
// coordinator can each lose records once.

const (
	modelID     = "r"
	maxAttempts = 2
)

var (
	modelPlan    = protocol.Plan{From: protocol.Cluster{Name: "old"}, To: protocol.Cluster{Name: "new"}}
	modelTargets = []peer{{name: "1", target: true}, {name: "2", target: true}}
	modelSource  = peer{name: "1"}
)

type modelTarget struct {
	mark    protocol.TargetMark
	sealed  protocol.Attempt // of its last page
	current bool             // it has all writes of the source
	hasKeys bool             // of its own clients, so it refuses to begin

	begun bool                 // the coordinator has heard that
	ready bool                 // likewise, for the present attempt
	reply *protocol.TargetMark // to the fence
}

// action is a step of the model.
type action struct {
	what    string
	message protocol.Kind
	attempt protocol.Attempt
	target  string
}

type world struct {
	coordinator protocol.CoordinatorMark
	lostOnce    bool
	sent        []protocol.Request // sorted, without duplicates

	source     protocol.SourceMark
	origin     protocol.Origin      // of the source
	sealed     bool                 // the coordinator has heard that, for the present attempt
	reply      *protocol.SourceMark // to an unsure coordinator
	targets    [2]modelTarget
	cameFrom   *world
	lastAction action
}

// pack appends the parts of a state to a key.
func pack[T ~string](key []byte, name T, attempt protocol.Attempt, flags ...bool) []byte {
	var bits byte
	for _, flag := range flags {
		if bits <<= 1; flag {
			bits++
		}
	}
	return append(append(key, name...), byte(attempt), bits)
}

// appendKey appends what identifies the state of w. The order of the targets does not matter.
func (w *world) appendKey(key []byte) []byte {
	c, s := &w.coordinator, &w.source
	key = pack(key, c.Phase, c.Attempt, c.Force, w.lostOnce, w.sealed, w.origin.Epoch > 1)
	key = pack(key, s.Phase, sealOf(*s), s.Doubt, s.Reopened, len(s.Ended) > 0)
	key = pack(key, "", s.Closed, w.reply != nil && hasMoved(*w.reply), w.reply != nil && len(w.reply.Ended) > 0)
	for i := range w.sent {
		req := &w.sent[i]
		key = pack(key, req.Kind, req.Attempt, req.Target, req.Force, req.Origin.Epoch > 1)
	}
	var a, b [32]byte
	first, second := w.targets[0].appendKey(a[:0]), w.targets[1].appendKey(b[:0])
	if bytes.Compare(first, second) > 0 {
		first, second = second, first
	}
	return append(append(key, first...), second...)
}

func (t *modelTarget) appendKey(key []byte) []byte {
	if t.mark.Phase == protocol.Copying {
		// A target pulls again before it is ready, so only then do its writes matter.
		key = pack(pack(key, "", t.mark.Closed, t.mark.Fenced), "", t.readyFor(), t.current && t.readyFor() != 0)
	}
	key = pack(key, t.mark.Phase, 0, len(t.mark.Ended) > 0, t.mark.Phase == protocol.Open && t.current, t.hasKeys, t.begun, t.ready)
	return pack(key, "", 0, t.reply != nil, t.reply != nil && t.reply.Phase == protocol.Open, t.reply != nil && len(t.reply.Ended) > 0)
}

func compareMessages(a, b protocol.Request) int {
	flags := func(r protocol.Request) string { return strconv.FormatBool(r.Force) + strconv.FormatBool(r.Target) }
	if order := cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Attempt, b.Attempt), cmp.Compare(a.Origin.Epoch, b.Origin.Epoch)); order != 0 {
		return order
	}
	return cmp.Compare(flags(a), flags(b))
}

func (w *world) send(to peer, req protocol.Request) {
	req.ID, req.Target = modelID, to.target
	if i, found := slices.BinarySearchFunc(w.sent, req, compareMessages); !found {
		w.sent = slices.Concat(w.sent[:i], []protocol.Request{req}, w.sent[i:])
	}
}

// commit gives the coordinator a mark, and sends what its phase calls for.
func (w *world) commit(m protocol.CoordinatorMark, err error) {
	if err != nil {
		return
	}
	w.coordinator, w.sealed, w.reply = m, false, nil
	for i := range w.targets {
		w.targets[i].ready, w.targets[i].reply = false, nil
	}
	for _, p := range []peer{modelSource, modelTargets[0]} {
		if req, ok := messageFor(m, p); ok {
			w.send(p, req)
		}
	}
	switch m.Phase {
	case protocol.Cutting:
		w.send(modelSource, protocol.Request{Kind: protocol.KindSeal, Attempt: m.Attempt})
		w.send(modelTargets[0], protocol.Request{Kind: protocol.KindAwait, Attempt: m.Attempt})
	case protocol.Copying:
		w.send(modelTargets[0], beginMessage(m))
	default:
	}
}

func (w *world) deliverToSource(req protocol.Request) {
	var err error
	w.source, err = nextSource(w.source, req, w.origin)
	if err == nil && req.Kind == protocol.KindSeal && w.isCutting(req.Attempt) {
		w.sealed = true
	}
}

func (w *world) isCutting(n protocol.Attempt) bool {
	return w.coordinator.Phase == protocol.Cutting && w.coordinator.Attempt == n
}

func (t *modelTarget) readyFor() protocol.Attempt {
	return readyFor(t.mark, []protocol.Progress{{Sealed: t.sealed}})
}

func (w *world) deliverToTarget(t *modelTarget, req protocol.Request) {
	next, err := nextTarget(t.mark, req, t.readyFor())
	if req.Kind == protocol.KindState || err != nil || req.Kind == protocol.KindBegin && t.hasKeys {
		return
	}
	if discardsCopy(t.mark, next) {
		t.sealed, t.current, t.hasKeys = 0, false, false
	}
	t.mark, t.mark.Clearing = next, false
	t.begun = t.begun || req.Kind == protocol.KindBegin
	t.ready = t.ready || req.Kind == protocol.KindAwait && w.isCutting(req.Attempt) && t.readyFor() == req.Attempt
	if w.targets[0].begun && w.targets[1].begun && w.coordinator.Phase == protocol.Copying {
		w.send(modelSource, protocol.Request{Kind: protocol.KindAttach, To: &modelPlan.To})
	}
}

func (w *world) pull(t *modelTarget) {
	if t.mark.Phase == protocol.Copying && isLiveSource(w.source) && t.readyFor() == 0 {
		t.sealed, t.current = sealOf(w.source), true
	}
}

func (w *world) sourceServes() bool { return (&marks{source: w.source}).gate() == nil }

func (w *world) endDoubt() {
	if w.source.Doubt && w.coordinator.Phase == protocol.Copying {
		w.send(modelSource, protocol.Request{Kind: protocol.KindResume, Attempt: w.coordinator.Attempt, Origin: w.origin})
	}
}

func (w *world) inquire(i int) {
	if t := &w.targets[i]; w.coordinator.Phase == protocol.Unsure && t.reply == nil {
		w.deliverToTarget(t, inquiryFor(w.coordinator, modelTargets[i]))
		t.reply = new(t.mark)
	}
}

func (w *world) inquireSource() {
	if w.coordinator.Phase == protocol.Unsure && w.reply == nil {
		w.reply = new(w.source)
	}
}

// resolve needs no reply of the source, as with abort --force.
func (w *world) resolve() {
	if a, b := w.targets[0].reply, w.targets[1].reply; a != nil && b != nil {
		w.commit(resolveUnsure(w.coordinator, []protocol.GroupState{{Target: a}, {Target: b}, {Source: w.reply}}), nil)
	}
}

var alwaysCut = func(protocol.Origin) bool { return true }

// cutSource promotes a node of the source that has only the mark kept.
func (w *world) cutSource(kept protocol.SourceMark) {
	if w.origin.Epoch == 1 && isLiveSource(w.source) {
		w.origin.Epoch++
		w.source = sourceIn(history{w.origin, alwaysCut}, kept)
	}
}

func (w *world) cutCoordinator() {
	if !w.lostOnce {
		w.lostOnce = true
		w.commit(coordinatorIn(history{protocol.Origin{Epoch: 2}, alwaysCut}, firstMark()), nil)
	}
}

// cutFirstGroup also takes the copy from the coordinator's own group.
func (w *world) cutFirstGroup() {
	if t := &w.targets[0]; !w.lostOnce && t.begun {
		t.mark, t.sealed, t.current = protocol.TargetMark{ID: modelID, Phase: protocol.Copying}, 0, false
		w.cutCoordinator()
	}
}

func firstMark() protocol.CoordinatorMark {
	return protocol.CoordinatorMark{ID: modelID, Phase: protocol.Copying, Origin: protocol.Origin{Epoch: 1}, Plan: modelPlan}
}

// eachAction calls try for everything that can happen next.
func (w *world) eachAction(try func(action, func(*world))) {
	try(action{what: "cut over"}, func(w *world) {
		if w.coordinator.Attempt < maxAttempts && w.targets[0].begun && w.targets[1].begun {
			w.commit(beginAttempt(w.coordinator))
		}
	})
	try(action{what: "decide to open"}, func(w *world) {
		if w.sealed && w.targets[0].ready && w.targets[1].ready {
			w.commit(decideAttempt(w.coordinator, w.coordinator.Attempt, protocol.Open))
		}
	})
	try(action{what: "close the attempt"}, func(w *world) { w.commit(decideAttempt(w.coordinator, w.coordinator.Attempt, protocol.Copying)) })
	try(action{what: "abort"}, func(w *world) { w.commit(abortReshard(w.coordinator)) })
	try(action{what: "confirm"}, (*world).endDoubt)
	try(action{what: "ask the source"}, (*world).inquireSource)
	try(action{what: "resolve"}, (*world).resolve)
	try(action{what: "the coordinator loses its records"}, (*world).cutCoordinator)
	try(action{what: "the first group loses its copy too"}, (*world).cutFirstGroup)
	try(action{what: "the source may have lost records"}, func(w *world) { w.cutSource(w.source) })
	try(action{what: "the source loses all since attach"}, func(w *world) {
		w.cutSource(protocol.SourceMark{ID: modelID, Phase: protocol.Attached, Origin: w.origin})
	})
	try(action{what: "write to the source"}, func(w *world) {
		if w.sourceServes() {
			w.targets[0].current, w.targets[1].current = false, false
		}
	})
	for i, p := range modelTargets {
		try(action{what: "pull", target: p.name}, func(w *world) { w.pull(&w.targets[i]) })
		try(action{what: "ask", target: p.name}, func(w *world) { w.inquire(i) })
	}
	for _, req := range w.sent {
		if !req.Target {
			try(action{"deliver", req.Kind, req.Attempt, ""}, func(w *world) { w.deliverToSource(req) })
			continue
		}
		for i, p := range modelTargets {
			try(action{"deliver", req.Kind, req.Attempt, p.name}, func(w *world) { w.deliverToTarget(&w.targets[i], req) })
		}
	}
}

// violation returns the rule that w breaks, or "".
func (w *world) violation(start *world) string {
	for i, t := range w.targets {
		switch {
		case t.hasKeys != start.targets[i].hasKeys:
			return "the keys of a group that never began were deleted"
		case t.mark.Phase != protocol.Open:
		case !t.current:
			return "a target has opened without all writes"
		case w.sourceServes():
			return "both clusters serve"
		}
	}
	if w.source.Reopened {
		return "the source reports that it has lost its seal unnoticed"
	}
	return ""
}

// finish lets the coordinator work without further faults, and returns what is wrong then, or "".
func (w world) finish() string {
	w.commit(decideAttempt(w.coordinator, w.coordinator.Attempt, protocol.Copying))
	w.inquire(0)
	w.inquire(1)
	w.inquireSource()
	w.resolve()
	w.endDoubt()
	for range 3 { // an open may have to wait for moved and a pull
		for _, req := range w.sent {
			if !req.Target {
				w.deliverToSource(req)
				continue
			}
			for i := range w.targets {
				w.deliverToTarget(&w.targets[i], req)
				w.pull(&w.targets[i])
			}
		}
	}
	opened := w.coordinator.Phase == protocol.Open
	if w.sourceServes() == opened || opened && (w.targets[0].mark.Phase != protocol.Open || w.targets[1].mark.Phase != protocol.Open) {
		return fmt.Sprintf("it is stuck in phase %s with %+v and %+v", w.coordinator.Phase, w.source, w.targets)
	}
	return ""
}

func (w *world) trace() string {
	if w.cameFrom == nil {
		return "start"
	}
	return fmt.Sprint(w.cameFrom.trace(), "\n", w.lastAction)
}

// In no order of messages and losses do both clusters serve, and one of them serves in the end
// (R28).
func TestEveryOrderOfMessages(t *testing.T) {
	for _, occupied := range []bool{false, true} {
		start := &world{origin: protocol.Origin{Epoch: 1}}
		start.targets[1].hasKeys = occupied
		start.commit(firstMark(), nil)
		seen, phases := map[string]bool{string(start.appendKey(nil)): true}, map[protocol.Phase]bool{}
		var next world
		var key []byte
		for queue := []*world{start}; len(queue) > 0; queue = queue[1:] {
			w := queue[0]
			phases[w.targets[0].mark.Phase] = true
			for _, problem := range []string{w.violation(start), w.finish()} {
				if problem != "" {
					t.Fatalf("%s:\n%s", problem, w.trace())
				}
			}
			w.eachAction(func(a action, do func(*world)) {
				next = *w
				do(&next)
				if key = next.appendKey(key[:0]); !seen[string(key)] {
					next.cameFrom, next.lastAction, seen[string(key)] = w, a, true
					queue = append(queue, new(next))
				}
			})
		}
		t.Logf("%d states", len(seen))
		if !phases[protocol.Ended] || phases[protocol.Open] == occupied {
			t.Errorf("with an occupied target: %t, a target has reached the phases %v", occupied, phases)
		}
	}
}
