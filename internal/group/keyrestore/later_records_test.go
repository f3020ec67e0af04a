package keyrestore

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"repld/internal/kv/keychange"
	"repld/internal/recovery/predicate"
	"repld/test/support/seed"
	"repld/wal"
)

// lossModel has a version for each key that exists. That of the target is 0.
type lossModel struct {
	versions map[keychange.Name]int
	lost     map[keychange.Name]bool // a client has deleted a version that the target lacks
	written  map[keychange.Name]bool
}

func (m lossModel) remove(name keychange.Name) {
	m.lost[name] = m.lost[name] || m.versions[name] > 0
	delete(m.versions, name)
}

// step applies a random record, and returns it.
func (m lossModel) step(r *rand.Rand) (record keychange.Record) {
	name := keychange.Name{Database: r.IntN(2), Key: fmt.Sprint("k", r.IntN(6))}
	change := &keychange.Key{Name: name}
	record.Keys = []*keychange.Key{change}
	switch kind := r.IntN(20); {
	case kind < 1:
		for key := range m.versions {
			if key.Database == name.Database {
				m.remove(key)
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
		m.remove(name)
		change.Deleted = true
	default:
		m.versions[name]++
		m.written[name] = true
	}
	return record
}

// R37: whatever follows the target, a key that comes back without its last write is named, or the
// result says that it is incomplete. No key is named that nobody has written.
func TestOutdatedKeysModel(t *testing.T) {
	mistake, err := predicate.Parse("DEL k*")
	if err != nil {
		t.Fatal(err)
	}
	base, named, incomplete := seed.Seed(t), 0, 0
	for run := range uint64(2000) {
		r := rand.New(rand.NewPCG(base, run))
		m := lossModel{map[keychange.Name]int{}, map[keychange.Name]bool{}, map[keychange.Name]bool{}}
		later := newLaterRecords(newSelection([]string{"k*"}, nil, nil), mistake)
		later.room = r.IntN(20) * bytesPerName
		for lsn := range wal.LSN(r.IntN(30)) {
			later.add(lsn, m.step(r))
		}
		got := later.outdated([]int{0, 1})
		for name, lost := range m.lost {
			if lost && !later.incomplete && !slices.Contains(got, name) {
				t.Fatalf("run %d: %v has lost a write, but is not among %v", run, name, got)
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
