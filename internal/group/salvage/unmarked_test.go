package salvage

import (
	"slices"
	"testing"

	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/internal/recovery/predicate"
)

// raises returns the origins of the records that may take a state from a version to the latest:
// by upgrade finalize of older releases, in any steps, or by a release that names the former one.
func raises(from int) (histories [][]layout.Origin) {
	if from == layout.PositionVersion6 {
		return [][]layout.Origin{nil}
	}
	noted := layout.Origin{Version: layout.PositionVersion6}
	if from >= layout.PositionVersion4 {
		noted.FormerVersion = from
	}
	histories = append(histories, []layout.Origin{noted})
	for to := max(from+1, layout.PositionVersion3); to <= layout.PositionVersion6; to++ {
		for _, rest := range raises(to) {
			histories = append(histories, append([]layout.Origin{{Version: to}}, rest...))
		}
	}
	return histories
}

// The model has each version at the fork, each way to raise it afterwards, and suffixes that begin
// with a write or with a raise. None that lacks notes is missed. One that has them is doubted only
// beside a raise that does not name its former version.
func TestMayLackNotesModel(t *testing.T) {
	for fork := layout.PositionVersion; fork <= layout.PositionVersion6; fork++ {
		firsts := []layout.Origin{{}}
		for _, own := range raises(fork) {
			firsts = append(firsts, own[:min(1, len(own))]...)
		}
		for _, history := range raises(fork) {
			for _, first := range firsts {
				lacks := max(fork, first.Version) < layout.PositionVersion4
				vague := slices.ContainsFunc(history, func(o layout.Origin) bool { return o.FormerVersion == 0 })
				got := slices.ContainsFunc(history, func(o layout.Origin) bool { return mayLackNotes(first, o) })
				if got != lacks && (lacks || !vague) {
					t.Errorf("version %d, first write %+v, history %+v: got %t", fork, first, history, got)
				}
			}
		}
	}
}

// One DECR in each history gives equal values, also if the suffix has no notes.
func TestEqualValueOfUnmarkedSuffixIsDoubted(t *testing.T) {
	k := &netEffect{computed: 1, touched: true, reapplied: true, meta: true}
	k.entry.Type = kv.TypeString
	if got := (&job{unmarked: true}).doubtsEqualValue(k); got != reasonEqual {
		t.Errorf("got %q", got)
	}
}

// A deletion that empties its database may be a DEL or, without notes, a FLUSHDB. It is applied
// only if it is known to be a DEL, and left out silently only if --except names it as one.
func TestDeletionOfLastKeyModel(t *testing.T) {
	const applied, conflict, excepted = "applied", "conflict", "excepted"
	for _, c := range []struct {
		except           string
		marked, unmarked string
	}{
		{"SET x", applied, conflict},
		{"CLEAR", applied, conflict},
		{"DEL k", excepted, excepted},
	} {
		except, err := predicate.Parse(c.except)
		if err != nil {
			t.Fatal(err)
		}
		for unmarked, want := range map[bool]string{false: c.marked, true: c.unmarked} {
			s := &job{unmarked: unmarked, parts: 1, except: predicate.List{except}}
			s.req.Keys = "*"
			name := keychange.Name{Database: 1, Key: "k"}
			changes := keychange.Record{
				Keys:   []*keychange.Key{{Name: name, Deleted: true, Meta: true}},
				Origin: layout.Origin{Emptied: []int{1}},
			}
			s.addPossibleFlushes(&changes)
			collector := effectCollector{job: s, keys: netEffects{}}
			collector.addRecord(5, changes)
			k, got := collector.keys[name], applied
			k.current.Type = kv.TypeString
			switch {
			case k.lsn == 0:
				got = excepted
			case k.dependsOnException():
				got = conflict
			}
			if got != want {
				t.Errorf("--except %s, unmarked %t: %s, want %s", c.except, unmarked, got, want)
			}
		}
	}
}
