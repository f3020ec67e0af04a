package keyrestore

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/internal/recovery/predicate"
	"repld/test/support/seed"
	"repld/wal"
)

// lossModel has a version for each key that exists. That of the target is 0.
type lossModel struct {
	versions map[keychange.Name]int
	lost     map[keychange.Name]wal.LSN // a client has deleted a version that the target lacks
	written  map[keychange.Name]bool
}

func (m lossModel) remove(name keychange.Name, lsn wal.LSN) {
	if m.versions[name] > 0 {
		m.lost[name] = lsn
	}
	delete(m.versions, name)
}

// step applies a random record, and returns it.
func (m lossModel) step(r *rand.Rand, lsn wal.LSN) (record keychange.Record) {
	name := keychange.Name{Database: r.IntN(2), Key: fmt.Sprint("k", r.IntN(6))}
	change := &keychange.Key{Name: name}
	record.Keys = []*keychange.Key{change}
	switch kind := r.IntN(20); {
	case kind < 1:
		for key := range m.versions {
			if key.Database == name.Database {
				m.remove(key, lsn)
			}
		}
		record.Keys = nil
		record.Databases = append(record.Databases, keychange.FlushOf(name.Database))
	case kind < 3:
		record.Conversion = true
	case kind < 5:
		delete(m.versions, name)
		change.Deleted, record.Origin.Expiry = true, true
	case kind < 10:
		m.remove(name, lsn)
		change.Deleted = true
	default:
		m.versions[name]++
		m.written[name] = true
	}
	return record
}

// R37: whatever follows the target, a key that comes back without its last write is named with the
// record that has removed that, or the result says that it is incomplete. No key is named that
// nobody has written.
func TestOutdatedKeysModel(t *testing.T) {
	for _, text := range []string{"DEL k*", "DEL k0", "ANY *", "CLEAR"} {
		mistake, err := predicate.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		t.Run(text, func(t *testing.T) { testOutdatedKeys(t, mistake) })
	}
}

func testOutdatedKeys(t *testing.T, mistake predicate.EffectFilter) {
	base, named, incomplete := seed.Seed(t), 0, 0
	for run := range uint64(2000) {
		r := rand.New(rand.NewPCG(base, run))
		m := lossModel{map[keychange.Name]int{}, map[keychange.Name]wal.LSN{}, map[keychange.Name]bool{}}
		later := newLaterRecords(newSelection([]string{"k*"}, nil, nil), mistake)
		later.room = r.IntN(20) * bytesPerName
		later.add(1, keychange.Record{}) // the first match, which is no flush
		for i := range wal.LSN(r.IntN(30)) {
			later.add(2+i, m.step(r, 2+i))
		}
		got := later.outdated([]int{0, 1})
		for name, lsn := range m.lost {
			if !later.incomplete && (!slices.Contains(got, name) || later.written[name].lostAt < lsn) {
				t.Fatalf("run %d: %v has lost a write at %d, but is %+v", run, name, lsn, later.written[name])
			}
		}
		for _, name := range got {
			if !m.written[name] {
				t.Fatalf("run %d: %v was not written", run, name)
			}
		}
		if named += len(got); later.incomplete {
			incomplete++
		}
	}
	if named == 0 || incomplete == 0 || incomplete > 1000 {
		t.Errorf("%d keys were named, and %d results were incomplete", named, incomplete)
	}
}

func TestOutdatedKeys(t *testing.T) {
	name := keychange.Name{Key: "k"}
	records := map[rune]keychange.Record{
		'w': {Keys: []*keychange.Key{{Name: name}}},
		'd': {Keys: []*keychange.Key{{Name: name, Deleted: true}}},
		'f': {Databases: []layout.Effect{keychange.FlushOf(0)}},
	}
	for _, c := range []struct {
		mistake, records string
		lostAt           wal.LSN
	}{
		{"DEL k", "dwdwdf", 5}, {"SET k", "www", 0}, {"SET k", "wwd", 3},
		{"CLEAR", "fwd", 0}, {"CLEAR", "fwdf", 0}, {"CLEAR", "fwff", 3},
	} {
		mistake, err := predicate.Parse(c.mistake)
		if err != nil {
			t.Fatal(err)
		}
		later := newLaterRecords(newSelection([]string{"k"}, nil, nil), mistake)
		for i, kind := range c.records {
			later.add(wal.LSN(i+1), records[kind])
		}
		if got := later.written[name].lostAt; got != c.lostAt {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
