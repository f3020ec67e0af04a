package salvage

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/operate/admin"
	"repld/internal/recovery/predicate"
	"repld/wal"
)

// resumeModel is a random suffix, of whose keys some are conflicts by themselves.
type resumeModel struct {
	records   []keychange.Record
	conflicts map[string]bool
	written   map[string]bool // by the runs so far
}

func newResumeModel(rng *rand.Rand) *resumeModel {
	m := &resumeModel{conflicts: map[string]bool{}, written: map[string]bool{}}
	for range 1 + rng.IntN(6) {
		var r keychange.Record
		for _, i := range rng.Perm(8)[:1+rng.IntN(3)] {
			key := fmt.Sprint("k", i)
			r.Keys = append(r.Keys, &keychange.Key{Name: keychange.Name{Key: key}})
			m.conflicts[key] = rng.IntN(6) == 0
		}
		if rng.IntN(10) == 0 {
			r.Keys = append(r.Keys, &keychange.Key{Name: keychange.Name{Key: "mistake"}, Deleted: true})
		}
		m.records = append(m.records, r)
	}
	return m
}

// salvage decides on all keys, and reports whether writes would resume.
func (m *resumeModel) salvage(except predicate.List, how admin.Resolution) bool {
	s := &job{req: admin.SalvageRequest{Keys: "*", Resolve: how}, except: except, connections: newConnections()}
	s.phase = phaseOthers
	for i, r := range m.records {
		s.connect(wal.LSN(i+1), r)
	}
	var keys linkedKeys
	for key, isConflict := range m.conflicts {
		k := &netEffect{Name: keychange.Name{Key: key}, meta: true, entry: kv.Entry{Type: kv.TypeString}}
		k.verdict, k.salvaged = admin.SalvageApply, m.written[key]
		k.writes = m.writesOf(key)
		if k.salvaged {
			k.verdict = admin.SalvageSame
		} else if isConflict {
			k.verdict = admin.SalvageConflict
		}
		keys = append(keys, k)
	}
	s.noteObstacles(keys)
	s.holdBack(keys)
	for _, k := range keys {
		m.written[k.Key] = k.salvaged || k.verdict == admin.SalvageApply
	}
	return !slices.ContainsFunc(keys, func(k *netEffect) bool { return s.outcomeOf(k).keepsWritesRefused() })
}

func (m *resumeModel) writesOf(key string) (n int) {
	for _, r := range m.records {
		if slices.ContainsFunc(r.Keys, func(k *keychange.Key) bool { return k.Key == key }) {
			n++
		}
	}
	return n
}

// hasAllTransactions reports whether each record with several changes is written whole, or else is
// missing whole and is the only write of its keys.
func (m *resumeModel) hasAllTransactions() bool {
	isOld := func(k *keychange.Key) bool { return !k.Deleted && !m.written[k.Key] }
	hasMore := func(k *keychange.Key) bool { return !k.Deleted && (m.written[k.Key] || m.writesOf(k.Key) > 1) }
	return !slices.ContainsFunc(m.records, func(r keychange.Record) bool {
		return len(r.Keys) > 1 && slices.ContainsFunc(r.Keys, isOld) && slices.ContainsFunc(r.Keys, hasMore)
	})
}

// R37: whatever the operator has resolved, writes resume exactly if the transactions are whole.
func TestWritesResumeOnlyWithAllTransactions(t *testing.T) {
	except, err := predicate.ParseList([]string{"DEL mistake"})
	if err != nil {
		t.Fatal(err)
	}
	for seed := range uint64(2000) {
		rng := rand.New(rand.NewPCG(seed, 0))
		m := newResumeModel(rng)
		for step := range 4 {
			if got, want := m.salvage(except, ""), m.hasAllTransactions(); got != want {
				t.Fatalf("seed %d, step %d: writes resume: %v, want %v", seed, step, got, want)
			}
			if rng.IntN(3) == 0 {
				m.salvage(except, admin.ResolveKeep)
			} else { // add, merge or replace
				m.written[fmt.Sprint("k", rng.IntN(8))] = true
			}
		}
	}
}
