package keyrestore

import (
	"fmt"
	"math/bits"
	"testing"

	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/internal/recovery/predicate"
	"repld/wal"
)

// operation is what has truly happened to a key.
type operation string

const (
	opWrite     operation = "write"   // SET, or a push of one element
	opPop       operation = "pop"     // a client takes one element, or uses GETDEL
	opTrim      operation = "trim"    // one element is deleted
	opDel       operation = "del"     // the key is deleted
	opPopAndDel operation = "pop+del" // both in one transaction
	opRewrite   operation = "rewrite" // one transaction deletes and creates it
	opFlush     operation = "flush"
	opExpire    operation = "expire" // the TTL of its last value passes, even if that is removed
	opRun       operation = "run"    // a run writes the key
)

var clientOperations = []operation{opWrite, opPop, opTrim, opDel, opPopAndDel, opRewrite, opFlush, opExpire}

type phase int

const (
	earlier    phase = iota // in the minute before the range
	series                  // a run here has a shorter range
	later                   // a run here has the same range, and its own start
	afterStart              // a run here is an earlier attempt
	afterWrite              // the last attempt has dealt with the key, and has not ended
)

// trueValue is a set of elements, of which each is written by a client only once.
type trueValue struct {
	elements uint32
	life     int // identifies the key from its creation on, and with that its TTL
}

func (v trueValue) isAbsent() bool { return v.elements == 0 }
func (v trueValue) size() int      { return bits.OnesCount32(v.elements) }

func (v trueValue) withoutOne() uint32 { return v.elements & (v.elements - 1) }

type event struct {
	op            operation
	phase         phase
	before, after trueValue
	source        layout.RestoreSource // of a run
	isOwn         bool                 // it is the last attempt
}

type setting struct {
	typ              kv.Type
	byName           bool // the mistake is DEL k*, and not CLEAR
	routine, replace bool
	isOld            bool // the records have no note of their losses
}

// history is that of one key. Event i has the LSN 2i+3. The even LSNs stand for records of other
// keys, which include the ends of the series.
type history struct {
	setting
	t       *testing.T
	first   trueValue
	events  []event
	mistake predicate.EffectFilter
	keys    selection
}

var modelKey = keychange.Name{Key: "k"}

func newHistory(t *testing.T, s setting, size int) *history {
	mistake, err := predicate.Parse(map[bool]string{true: "DEL k*", false: "CLEAR"}[s.byName])
	if err != nil {
		t.Fatal(err)
	}
	return &history{
		setting: s, t: t, first: trueValue{elements: 1<<size - 1}, mistake: mistake,
		keys: newSelection([]string{"*"}, []int{0}, nil),
	}
}

func (h *history) String() string {
	text := fmt.Sprintf("%+v, from %b", h.setting, h.first.elements)
	for i, e := range h.events {
		text += fmt.Sprintf("\n%d: %s in phase %d leaves %b", i, e.op, e.phase, e.after.elements)
	}
	return text
}

func (h *history) valueBefore(i int) trueValue {
	if i == 0 {
		return h.first
	}
	return h.events[i-1].after
}

func (h *history) hasExpired(v trueValue) bool {
	for _, e := range h.events {
		if e.op == opExpire && e.after.life == v.life {
			return true
		}
	}
	return false
}

// next returns the event of a client's operation, if that is possible now.
func (h *history) next(op operation, p phase) (e event, ok bool) {
	n := len(h.events)
	now, fresh := h.valueBefore(n), uint32(4)<<n
	e = event{op: op, phase: p, before: now, after: trueValue{life: now.life}}
	switch op {
	case opWrite:
		e.after.elements = now.elements | fresh
		if now.isAbsent() || h.typ == kv.TypeString {
			e.after = trueValue{fresh, n + 1}
		}
		return e, true
	case opPop, opTrim:
		e.after.elements = now.withoutOne()
		return e, !now.isAbsent() && (op == opPop || h.typ != kv.TypeString)
	case opPopAndDel:
		return e, now.size() > 1
	case opRewrite: // in an old record of a string, it is the same as SET
		e.after = trueValue{fresh, n + 1}
		return e, !now.isAbsent() && !(h.isOld && h.typ == kv.TypeString)
	case opExpire: // the model has no clock by which a value could expire during the last attempt
		return e, p < afterWrite && !h.hasExpired(now) && (n > 0 || !now.isAbsent())
	case opFlush: // after the start, it ends the run
		return e, !now.isAbsent() && p < afterStart
	default:
		return e, !now.isAbsent()
	}
}

// enumerate calls check at the end of each continuation with up to n more events from phase p on.
func (h *history) enumerate(n int, p phase, check func(isNamed bool)) {
	with := func(e event, then func()) {
		h.events = append(h.events, e)
		then()
		h.events = h.events[:len(h.events)-1]
	}
	for _, op := range clientOperations {
		if e, ok := h.next(op, p); ok && n > 0 {
			with(e, func() { h.enumerate(n-1, p, check) })
		}
	}
	if p == afterWrite {
		return
	}
	if p < afterStart {
		h.enumerate(n, p+1, check)
	}
	if p == earlier {
		return
	}
	run := h.decide(p)
	write, writes := run.event(p)
	if writes && n > 0 {
		with(write, func() { h.enumerate(n-1, p, check) })
	}
	if p < afterStart {
		return
	}
	decidedAt := len(h.events)
	end := func(bool) { check(run.isNamedAtEnd(decidedAt)) }
	finish := func() {
		end(false)
		h.enumerate(n, afterWrite, end)
	}
	if write.isOwn = true; writes {
		with(write, finish)
	} else {
		finish()
	}
}

var lossOf = map[operation]layout.Loss{
	opTrim: layout.LostElements, opDel: layout.LostValue, opRewrite: layout.LostValue,
	opPopAndDel: layout.LostValue | layout.LostToClient, opExpire: layout.LostValue,
}

// recordOf returns all that the log has of an event.
func (h *history) recordOf(e event) keychange.Record {
	k := &keychange.Key{Name: modelKey, Meta: true, Deleted: e.after.isAbsent(), Loss: lossOf[e.op]}
	if h.isOld && e.op != opRun && (k.Deleted || h.typ != kv.TypeString) {
		k.Loss = layout.LostUnknown
	}
	k.Taken = k.Deleted && k.Loss == 0
	r := keychange.Record{Keys: []*keychange.Key{k}, Origin: layout.Origin{Restored: e.source, Expiry: e.op == opExpire}}
	switch {
	case e.op == opFlush:
		return keychange.Record{Databases: []layout.Effect{keychange.FlushOf(0)}}
	case e.op == opExpire && e.before.isAbsent():
		r.Keys = nil
	}
	return r
}

// endOf returns the number of events up to the end of a phase.
func (h *history) endOf(p phase) (n int) {
	for n < len(h.events) && h.events[n].phase <= p {
		n++
	}
	return n
}

// modelRun is what the code under test makes of a history. It stands in for [run].
type modelRun struct {
	*history
	account
	fates   *tracer
	source  layout.RestoreSource
	value   trueValue // that would return
	isNamed bool
}

// decide runs now, in phase p.
func (h *history) decide(p phase) *modelRun {
	target, start := h.endOf(earlier), h.endOf(later)
	r := &modelRun{history: h, value: h.valueBefore(target)}
	r.source = layout.RestoreSource{Target: wal.LSN(2*target + 1), Through: wal.LSN(2*h.endOf(series) + 2)}
	r.account = account{routine: h.routine}
	var i int
	t := &tracer{
		selected: h.keys, restored: h.keys.databases, mistake: h.mistake, source: r.source, table: fateMap{},
		inTarget: func(keychange.Name) (bool, error) { return !h.valueBefore(target).isAbsent(), nil },
		keep: func(name keychange.Name, _ fate) error {
			r.value = h.valueBefore(i)
			return nil
		},
	}
	r.fates = t
	for i = range start {
		if err := t.add(wal.LSN(2*i+3), h.recordOf(h.events[i])); err != nil {
			h.t.Fatal(err)
		}
	}
	if r.fate, _ = t.table.fateOf(modelKey); r.Known || !r.value.isAbsent() {
		t.includeFlushes(0, &r.fate)
	}
	r.follow(start)
	if now := h.valueBefore(len(h.events)); !r.value.isAbsent() {
		facts := keyFacts{expired: h.hasExpired(r.value), exists: !now.isAbsent(), same: now == r.value, changed: r.since.Changed}
		facts.returned = r.since.Returned || r.Returned
		facts.unrelated = !r.isRemoved()
		r.verdict = decide(facts, h.replace)
	}
	r.isNamed = r.problem() != "" || (len(t.outsideFlushes) > 0 && !h.routine)
	return r
}

// follow reads the events from one on, which are after the start.
func (r *modelRun) follow(from int) {
	for i := from; i < len(r.events); i++ {
		if e, record := r.events[i], r.recordOf(r.events[i]); !e.isOwn && record.Keys != nil {
			r.since.add(r.fates.changeOf(wal.LSN(2*i+3), record.Keys[0], record.Origin), record.Origin, r.source)
		}
	}
}

// event returns the write of the run, if it has one.
func (r *modelRun) event(p phase) (event, bool) {
	e := event{op: opRun, phase: p, before: r.valueBefore(len(r.events)), after: r.value, source: r.source}
	return e, r.verdict == admin.KeyRestored || r.verdict == admin.KeyReplaced
}

func (r modelRun) isNamedAtEnd(decidedAt int) bool {
	r.follow(decidedAt)
	r.verdict = ""
	return r.isNamed || r.problem() != ""
}
