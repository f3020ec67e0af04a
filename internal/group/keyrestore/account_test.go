package keyrestore

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"repld/internal/kv"
	"repld/test/support/testenv"
)

// oracle judges a history from its true operations and values. It knows no fate.
type oracle struct{ *history }

// check takes a history that has ended with a run, and whether that has named the key.
func (o oracle) check(isNamed bool) error {
	if err := o.checkReturnsOnce(); err != nil {
		return err
	}
	got, want := o.valueBefore(len(o.events)).elements, o.withoutMistake()
	switch {
	case isNamed && o.isUndisturbed():
		return errors.New("it is named, although one plain deletion is all that it has met")
	case !isNamed && got != want:
		return fmt.Errorf("it is quiet, but has %b in place of %b", got, want)
	}
	return nil
}

// isMistake reports whether the operator wants an event undone.
func (o oracle) isMistake(e event) bool {
	switch e.op {
	case opWrite, opPop, opExpire, opRun:
		return false
	case opFlush:
		return e.phase == series || !o.routine
	default:
	}
	if o.byName && e.phase == series && (e.op != opTrim || e.after.isAbsent()) {
		return true
	}
	return !o.routine && (o.byName || e.phase <= series)
}

// withoutMistake returns the elements that the key would have now.
func (o oracle) withoutMistake() uint32 {
	want := o.first.elements
	ofLife := map[int]uint32{0: want}
	for _, e := range o.events {
		ofLife[e.after.life] |= e.after.elements
		removed := e.before.elements &^ e.after.elements
		switch {
		case e.op == opPopAndDel && o.isMistake(e):
			want &^= e.before.elements &^ e.before.withoutOne()
		case o.isMistake(e):
		case e.op == opExpire:
			want &^= ofLife[e.after.life]
		case e.op == opRun && removed == 0:
		case e.op == opRun: // with --replace, the operator has chosen the earlier value
			want = (want &^ removed) | e.after.elements
		case o.typ == kv.TypeString, e.op == opDel, e.op == opPopAndDel, e.op == opRewrite, e.op == opFlush:
			want = e.after.elements
		default:
			want = (want | (e.after.elements &^ e.before.elements)) &^ removed
		}
	}
	return want
}

// checkReturnsOnce holds whether or not the key is named: an element that a client has taken since
// it returned does not return again.
func (o oracle) checkReturnsOnce() error {
	var returned, taken uint32
	for i, e := range o.events {
		switch {
		case e.op == opPop:
			taken |= returned & e.before.elements &^ e.after.elements
		case e.op != opRun:
		case e.after.elements&taken != 0 && !o.isOld:
			return fmt.Errorf("step %d returns an element again", i)
		default:
			returned |= e.after.elements
		}
	}
	return nil
}

// isUndisturbed reports whether clients only wrote and popped until one match of the series removed
// the key, which then saw only runs and its expiry.
func (o oracle) isUndisturbed() bool {
	isDeletion := func(e event) bool { return e.op != opWrite && e.op != opPop && e.op != opExpire }
	at := slices.IndexFunc(o.events, isDeletion)
	if at < 0 || o.isOld {
		return !o.isOld
	}
	e, isUse := o.events[at], func(e event) bool { return e.op != opRun && e.op != opExpire }
	isPlain := e.op == opFlush || (e.op == opDel && o.byName)
	return e.phase == series && isPlain && !slices.ContainsFunc(o.events[at+1:], isUse)
}

// R37: in every history of a key, it is quiet only if it is as it would be without the mistake.
// After a plain deletion it is quiet, and no element returns twice. The list stands for all
// collections, because the rule reads only the notes of a record, and not the type of its keys.
func TestAccountModel(t *testing.T) {
	histories, quiet := 0, 0
	for _, typ := range []kv.Type{kv.TypeString, kv.TypeList} {
		for flags := range 16 {
			s := setting{typ: typ, byName: flags&1 == 0, routine: flags&2 != 0, replace: flags&4 != 0}
			s.isOld = flags&8 != 0
			depth := testenv.Size(3, 4)
			if !s.routine && !s.replace && !s.isOld {
				depth = testenv.Size(3, 5) // with every flag, that takes minutes
			}
			for size := 0; size < 2 || (size == 2 && typ != kv.TypeString); size++ {
				h := newHistory(t, s, size)
				h.enumerate(depth, earlier, func(isNamed bool) {
					if err := (oracle{h}).check(isNamed); err != nil {
						t.Fatalf("%v: %v", h, err)
					}
					if histories++; !isNamed {
						quiet++
					}
				})
			}
		}
	}
	t.Logf("%d histories, of which %d are quiet", histories, quiet)
}
