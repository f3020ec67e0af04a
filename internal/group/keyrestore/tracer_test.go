package keyrestore

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/internal/recovery/predicate"
	"repld/test/support/seed"
	"repld/wal"
)

type fateMap map[keychange.Name]fate

func (m fateMap) fateOf(name keychange.Name) (fate, error) { return m[name], nil }

func (m fateMap) updateFate(name keychange.Name, change func(*fate)) error {
	f := m[name]
	change(&f)
	m[name] = f
	return nil
}

func (m fateMap) eachFate(db int, fn func(keychange.Name, fate) error) error {
	for name, f := range m {
		if name.Database != db || !f.Known {
			continue
		}
		if err := fn(name, f); err != nil {
			return err
		}
	}
	return nil
}

// versions is a state. A key's value is the LSN of its last write, which is 1 at the target.
type versions map[keychange.Name]wal.LSN

// tracedLog keeps every state, so that a test can look up what the tracer has to find in one pass.
type tracedLog struct {
	tracer
	states  []versions // by LSN
	records []keychange.Record
	kept    versions
}

func newTracedLog(t *testing.T, before string, through wal.LSN, target versions) *tracedLog {
	mistake, err := predicate.Parse(before)
	if err != nil {
		t.Fatal(err)
	}
	l := &tracedLog{states: []versions{nil, target}, records: make([]keychange.Record, 2), kept: versions{}}
	l.tracer = tracer{
		selected: newSelection([]string{"*"}, nil, nil), mistake: mistake, table: fateMap{},
		source:   layout.RestoreSource{Target: 1, Through: through},
		restored: []int{0, 1},
		inTarget: func(name keychange.Name) (bool, error) { return l.states[l.source.Target][name] != 0, nil },
		keep: func(name keychange.Name, _ fate) error {
			if l.present()[name] == 0 {
				t.Errorf("%v is kept, but does not exist", name)
			}
			l.kept[name] = l.present()[name]
			return nil
		},
	}
	return l
}

func (l *tracedLog) present() versions { return l.states[len(l.states)-1] }

// do appends a write, deletion, take, expiry, flush, conversion or restore, by its first letter.
func (l *tracedLog) do(t *testing.T, kind rune, name keychange.Name) {
	lsn, next := wal.LSN(len(l.states)), maps.Clone(l.present())
	change := &keychange.Key{Name: name, Entry: kv.Entry{Type: kv.TypeString}}
	record := keychange.Record{Keys: []*keychange.Key{change}}
	switch kind {
	case 'w':
		next[name] = lsn
	case 'r':
		next[name] = lsn
		record.Origin.Restored = l.source
	case 'c':
		record.Conversion = true
	case 'f':
		maps.DeleteFunc(next, func(n keychange.Name, _ wal.LSN) bool { return n.Database == name.Database })
		record = keychange.Record{Databases: []layout.Effect{keychange.FlushOf(name.Database)}}
	default:
		change.Deleted = true
		if change.Taken = kind == 't'; !change.Taken {
			change.Loss = layout.LostValue
		}
		record.Origin.Expiry = kind == 'e'
		if next[name] == 0 {
			record.Keys = nil
		}
		delete(next, name)
	}
	if err := l.add(lsn, record); err != nil {
		t.Fatal(err)
	}
	l.states = append(l.states, next)
	l.records = append(l.records, record)
}

// outcome is what a run without concurrent writes does with a key.
type outcome struct {
	verdict admin.KeyVerdict // "" if it ignores the key
	value   wal.LSN          // that would return
	isNamed bool
}

func (l *tracedLog) outcomeOf(name keychange.Name) (o outcome) {
	f, _ := l.fateOf(name)
	o.value = l.states[1][name]
	if f.Late {
		o.value = l.kept[name]
	}
	if now := l.present()[name]; o.value != 0 {
		facts := keyFacts{exists: now != 0, same: now == o.value, returned: f.Returned, unrelated: !f.isRemoved()}
		o.verdict = decide(facts, true)
	}
	o.isNamed = account{fate: f, verdict: o.verdict, routine: true}.problem() != ""
	return o
}

// removalOf returns the first match of the series that has removed a key, or 0.
func (l *tracedLog) removalOf(name keychange.Name) wal.LSN {
	for lsn := wal.LSN(2); lsn <= l.source.Through && int(lsn) < len(l.states); lsn++ {
		r := l.records[lsn]
		matches := r.Databases != nil || (!r.Origin.Expiry && slices.ContainsFunc(r.Keys, l.mistake.MatchesKey))
		if matches && l.states[lsn-1][name] != 0 && l.states[lsn][name] == 0 {
			return lsn
		}
	}
	return 0
}

// check compares the outcome of a key with its history.
func (l *tracedLog) check(name keychange.Name) error {
	got, at := l.outcomeOf(name), l.removalOf(name)
	writtenAfter := func(lsn wal.LSN) bool {
		return slices.ContainsFunc(l.states, func(state versions) bool { return state[name] > lsn })
	}
	var ok bool
	switch exists := l.present()[name] != 0; {
	case at == 0:
		ok = got.verdict != admin.KeyRestored && got.verdict != admin.KeyReplaced
	case !writtenAfter(at):
		ok = got == outcome{admin.KeyRestored, l.states[at-1][name], false}
	default:
		ok = got.value == l.states[at-1][name] && (got.verdict == admin.KeyReplaced) == exists && (got.isNamed || exists)
	}
	if !ok {
		return fmt.Errorf("%v was removed at %d, and gets %+v after %v", name, at, got, l.states)
	}
	return nil
}

// R37: each key that the mistake has removed returns with its last value, and is named if clients
// have used it since. No other key is written.
func TestTracerModel(t *testing.T) {
	var names []keychange.Name
	for _, key := range []string{"k1", "k2", "kq", "other", "otherq"} {
		names = append(names, keychange.Name{Key: key}, keychange.Name{Database: 1, Key: key})
	}
	base, seen := seed.Seed(t), map[string]int{}
	for run := range uint64(3000) {
		r := rand.New(rand.NewPCG(base, run))
		target := versions{}
		for range 8 {
			target[names[r.IntN(len(names))]] = 1
		}
		l := newTracedLog(t, []string{"DEL k*", "DEL kq", "CLEAR"}[run%3], wal.LSN(2+r.IntN(30)), target)
		for range r.IntN(50) {
			const kinds = "wwwwwwwwwdddddtteecf"
			l.do(t, rune(kinds[r.IntN(len(kinds))]), names[r.IntN(len(names))])
		}
		for _, name := range names {
			if err := l.check(name); err != nil {
				t.Fatalf("run %d: %v", run, err)
			}
			o := l.outcomeOf(name)
			seen[fmt.Sprint(o.verdict, " ", o.value > 1, o.isNamed)]++
		}
	}
	for _, want := range []string{
		"restored true false", "restored true true", "restored false true", "replaced true false",
		"unrelated false false",
	} {
		if seen[want] == 0 {
			t.Errorf("no key was %s: %v", want, seen)
		}
	}
}

func TestRecordOfLoss(t *testing.T) {
	name := keychange.Name{Key: "k"}
	for _, c := range []struct {
		mistake, records string
		through, lostAt  wal.LSN
	}{
		{"DEL k", "dwdwdf", 2, 4}, {"DEL k", "dwe", 2, 0}, {"DEL k", "drt", 2, 0}, {"DEL k", "wewd", 5, 0},
		{"SET k", "www", 0, 0}, {"SET k", "wwd", 0, 4}, {"SET k", "we", 0, 0}, {"SET k", "wwe", 0, 4},
		{"CLEAR", "fwd", 2, 0}, {"CLEAR", "fwdf", 2, 0}, {"CLEAR", "fwff", 2, 4},
	} {
		l := newTracedLog(t, c.mistake, c.through, versions{name: 1})
		for _, kind := range c.records {
			l.do(t, kind, name)
		}
		if f, _ := l.fateOf(name); f.LostAt != c.lostAt {
			t.Errorf("%+v: got %+v", c, f)
		}
	}
}

// R37: what another run has brought back does not return again, unless the range deletes it again.
func TestKeyReturnsOnce(t *testing.T) {
	for _, c := range []struct {
		records string
		through wal.LSN
		want    admin.KeyVerdict
	}{
		{"drt", 2, admin.KeyReturned}, {"drt", 4, admin.KeyReturned}, {"frwd", 2, admin.KeyReturned},
		{"drd", 2, admin.KeyReturned}, {"drd", 4, admin.KeyRestored}, {"frwf", 5, admin.KeyRestored},
	} {
		name := keychange.Name{Key: "k"}
		l := newTracedLog(t, "DEL *", c.through, versions{name: 1})
		for _, kind := range c.records {
			l.do(t, kind, name)
		}
		if got := l.outcomeOf(name); got.verdict != c.want || got.isNamed {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}
