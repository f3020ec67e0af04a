//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/seed"
	"repld/test/support/testenv"
	"repld/wal"
)

// modelRecord is a write of a client or a salvage. The records form a tree.
type modelRecord struct {
	parent *modelRecord
	keys   []string // the new keys that it sets
	lsn    wal.LSN
	after  time.Time // a time at which it was the last record; zero if none is known
}

// history returns the records that lead to r.
func (r *modelRecord) history() (all []*modelRecord) {
	for ; r != nil; r = r.parent {
		all = append(all, r)
	}
	return all
}

// undoModel knows each write that a cluster has acknowledged, and which are in its history.
type undoModel struct {
	*undoCluster
	rng      *rand.Rand
	last     *modelRecord
	writes   []*modelRecord // of clients
	restored bool
}

// R9, R35: after any restores, failovers, reseeds, trimmed logs and expiry, a plan counts each
// write that it would undo, and salvage applies it or lists it with a reason.
func TestUndoneWritesAreCountedAndSalvaged(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	m := &undoModel{undoCluster: newUndoCluster(t, harness.Spec{}, nil)}
	m.rng = rand.New(rand.NewPCG(seed.Seed(t), 0))
	m.write(3, 10)
	m.shell(m.active(), "replctl backup create", 0)
	steps := []func(){
		m.restore, m.restore, m.restore, m.restore, m.restoreAfterPowerFailure,
		m.failOver, m.failOver, m.reseed, m.trim, m.trim, m.expire, m.salvage,
	}
	m.rng.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	for _, step := range steps {
		m.write(1+m.rng.IntN(4), 10)
		step()
		m.checkKeys()
	}
	m.trim()
	m.failOver()
	m.salvage()
	m.shell(m.active(), "replctl backup check", 0)
}

// sharedKey is overwritten by some writes, and so causes conflicts.
const sharedKey = "shared"

func (m *undoModel) write(count, size int) {
	active := m.active()
	for range count {
		key := fmt.Sprint("key:", len(m.writes))
		if m.rng.IntN(3) == 0 {
			cluster.Must(m.t, active.Redis().Set(m.t.Context(), sharedKey, key, 0).Err())
			m.last = &modelRecord{parent: m.last}
		}
		cluster.Must(m.t, active.Redis().Set(m.t.Context(), key, strings.Repeat("v", size), 0).Err())
		m.last = &modelRecord{parent: m.last, keys: []string{key}, lsn: m.committed(), after: time.Now()}
		m.writes = append(m.writes, m.last)
	}
}

func (m *undoModel) committed() wal.LSN {
	s, err := m.active().Status()
	cluster.Must(m.t, err)
	return s.Committed
}

func (m *undoModel) anyNode() *cluster.Node { return m.Nodes()[m.rng.IntN(len(m.Nodes()))] }

// restore returns to any earlier write, also to one that has been undone.
func (m *undoModel) restore() { m.restoreOn(m.anyNode()) }

func (m *undoModel) restoreOn(n *cluster.Node) {
	target := m.writes[m.rng.IntN(len(m.writes)-1)]
	flags := timeTarget(target.after)
	if slices.Contains(m.last.history(), target) && m.rng.IntN(2) == 0 {
		flags = fmt.Sprint(" --to-lsn ", target.lsn)
	}
	kept := target.history()
	undone := slices.DeleteFunc(m.last.history(), func(r *modelRecord) bool { return slices.Contains(kept, r) })
	plan := m.shell(n, "replctl restore --in-place --plan"+flags, 0)
	if strings.Contains(plan, "already restored") {
		flags += " --discard " + m.find(plan, `--discard (\w+)`)
		plan = m.shell(n, "replctl restore --in-place --plan"+flags, 0)
	}
	m.find(plan, fmt.Sprintf(` %d writes? of clients`, len(undone)))
	out := m.shell(n, m.find(plan, printedRestore), 0)
	if strings.Contains(plan, "salvage would lack") || strings.Contains(out, "salvage lacks") {
		m.t.Fatal("the undone writes are not offered")
	}
	m.last = target
	m.restored = true
	m.WaitHealthy()
	cluster.Must(m.t, m.active().GiveUpSalvages(m.t.Context()))
}

func (m *undoModel) restoreAfterPowerFailure() {
	m.write(2, 10)
	for _, n := range m.Nodes() {
		n.Kill()
	}
	for _, n := range m.Nodes() {
		n.Start()
	}
	m.WaitHealthy()
	m.restore()
}

func (m *undoModel) failOver() {
	old := m.active()
	old.Kill()
	m.WaitActive(0, time.Minute, old.Name)
	old.Start()
	m.WaitHealthy()
}

func (m *undoModel) reseed() {
	standby := m.Others(m.active().Name)[0]
	standby.Stop()
	standby.Wipe()
	standby.Start()
	m.WaitHealthy()
	m.active().MustSwitchover(standby.Name)
	m.WaitHealthy()
}

func (m *undoModel) trim() {
	for range 3 {
		m.write(4, undoRetain/4)
		m.awaitArchived(m.active().Node)
	}
	for _, n := range m.Nodes() {
		m.awaitTrimmed(n.Node)
	}
}

// expire deletes all that it may. Before the first restore, that would include targets.
func (m *undoModel) expire() {
	if !m.restored {
		m.restore()
	}
	m.shell(m.active(), "replctl backup create && replctl backup expire --keep 1 --grace 1ms", 0)
}

// salvage applies all ranges. No write of a client may be missing afterwards.
func (m *undoModel) salvage() {
	n := m.anyNode()
	var ranges []admin.DivergedSuffix
	cluster.Must(m.t, json.Unmarshal([]byte(m.shell(n, "replctl salvage list -o json", 0)), &ranges))
	m.rng.Shuffle(len(ranges), func(i, j int) { ranges[i], ranges[j] = ranges[j], ranges[i] })
	for _, d := range ranges {
		before := m.committed()
		out := m.shell(n, "replctl salvage apply --limit 1000 -o json 2>/dev/null "+d.Name, 0, 3)
		var r admin.SalvageResult
		cluster.Must(m.t, json.Unmarshal([]byte(out), &r))
		for range m.committed() - before {
			m.last = &modelRecord{parent: m.last}
		}
		for _, item := range r.Items {
			if item.Verdict == admin.SalvageApply && item.Key != sharedKey {
				m.last.keys = append(m.last.keys, item.Key)
			}
			if item.Verdict == admin.SalvageConflict && (item.Key != sharedKey || item.Reason == "") {
				m.t.Fatalf("%s has the conflict %+v", d.Name, item)
			}
		}
	}
	if present := m.checkKeys(); len(present) != len(m.writes) {
		m.t.Fatalf("after the salvage, only %v of %d keys exist", present, len(m.writes))
	}
}

// checkKeys compares the keys with the model, and returns them.
func (m *undoModel) checkKeys() (want []string) {
	for _, r := range m.last.history() {
		want = append(want, r.keys...)
	}
	got, err := m.active().Redis().Keys(m.t.Context(), "key:*").Result()
	cluster.Must(m.t, err)
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		m.t.Fatalf("the keys are %v, want %v", got, want)
	}
	return want
}
