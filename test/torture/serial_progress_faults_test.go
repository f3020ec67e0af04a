//go:build e2e

package torture

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"repld/internal/base/datadir"
	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/loopdisk"
	"repld/test/support/sharded"
)

// progressFault is a fault that lasts until it is repaired. It does nothing if earlier faults have
// left no node to which it applies.
type progressFault struct {
	name   string
	inject func(*progressRun)
}

var progressFaults = []progressFault{
	{"kill of the active", (*progressRun).killActive},
	{"full disk of the active", func(p *progressRun) { p.fillDisk(true) }},
	{"clean stops", (*progressRun).stopSome},
	{"power cut", (*progressRun).cutPower},
	{"freeze", (*progressRun).freezeAny},
	{"missing volume", (*progressRun).startWithoutVolume},
	{"full disk of a standby", func(p *progressRun) { p.fillDisk(false) }},
	{"kill of all", (*progressRun).killAll},
	{"kill of a standby and the active", (*progressRun).killStandbyAndActive},
}

// machine is a node with its volume and its present faults.
type machine struct {
	*sharded.Node
	name string
	disk *loopdisk.Disk

	frozen, full, unmounted bool
	returned                bool     // its volume has returned in this round
	removed                 []string // by removeDir since then
}

func (m *machine) dataDir() string { return filepath.Join(m.disk.Mount, "data") }

func (m *machine) responds() bool { return m.Alive() && !m.frozen }

// showsLog reports whether the other nodes can learn what the node has acknowledged.
func (m *machine) showsLog() bool { return m.responds() && !m.unmounted }

func (m *machine) hasFault() bool { return !m.showsLog() || m.full }

// newProgressRun creates the volumes. They are removed after the cluster, which starts later.
func newProgressRun(t *testing.T, nodes []harness.NodeSpec) *progressRun {
	p, dir := new(progressRun), t.TempDir()
	for _, n := range nodes {
		disk, err := loopdisk.New(dir, n.Name, 2<<30)
		cluster.Must(t, err)
		m := &machine{name: n.Name, disk: disk}
		t.Cleanup(func() {
			if !m.unmounted {
				cluster.Must(t, disk.Remove())
			}
		})
		p.machines = append(p.machines, m)
	}
	return p
}

// settings puts a node on its volume, and restores the defaults that decide when a disk is full.
func (p *progressRun) settings(n *harness.Node) harness.Settings {
	n.Dir = p.machine(n.Name).dataDir()
	return harness.Settings{"data": n.Dir, "disk.reserve": nil, "wal.segment_size": nil}
}

// machine returns nil for an unknown name.
func (p *progressRun) machine(name string) *machine {
	if found := p.filter(func(m *machine) bool { return m.name == name }); len(found) > 0 {
		return found[0]
	}
	return nil
}

func (p *progressRun) filter(keep func(*machine) bool) []*machine {
	return slices.DeleteFunc(slices.Clone(p.machines), func(m *machine) bool { return !keep(m) })
}

func (p *progressRun) shuffled(machines []*machine) []*machine {
	order := slices.Clone(machines)
	p.rnd.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	return order
}

// withAny calls fn with a random machine that matches, if there is one.
func (p *progressRun) withAny(match func(*machine) bool, fn func(*machine)) {
	if found := p.filter(match); len(found) > 0 {
		fn(pickOne(p.rnd, found))
	}
}

func (p *progressRun) crash(m *machine) {
	p.t.Logf("  kill %s", m.Name)
	m.Kill()
	m.frozen = false
}

func (p *progressRun) killAny() { p.withAny((*machine).Alive, p.crash) }

// killStandbyAndActive lets the active of a pair write alone before it fails.
func (p *progressRun) killStandbyAndActive() {
	active := p.status().Active
	p.withAny(func(m *machine) bool { return m.Alive() && !m.Witness && m.Name != active }, p.crash)
	p.killActive()
}

func (p *progressRun) killAll() {
	for _, m := range p.shuffled(p.filter((*machine).Alive)) {
		p.crash(m)
	}
}

func (p *progressRun) freezeAny() {
	p.withAny((*machine).responds, func(m *machine) {
		p.t.Logf("  freeze %s", m.Name)
		m.Pause()
		m.frozen = true
	})
}

func (p *progressRun) stop(m *machine) {
	p.t.Logf("  stop %s", m.Name)
	m.Stop()
}

// stopSome stops one to all nodes in a random order, with or without pauses.
func (p *progressRun) stopSome() {
	order, pauses := p.shuffled(p.filter((*machine).responds)), p.rnd.IntN(2) == 0
	for _, m := range order[:min(len(order), 1+p.rnd.IntN(len(p.machines)))] {
		p.stop(m)
		if pauses {
			p.randomDelay()
		}
	}
}

// cutPower discards what is not synced on all volumes.
func (p *progressRun) cutPower() {
	p.t.Log("  power cut")
	p.powerCut = true
	for _, m := range p.filter((*machine).responds) {
		m.Pause()
	}
	for _, m := range p.machines {
		cluster.Must(p.t, m.disk.Cut())
	}
	p.killAll()
	for _, m := range p.machines {
		cluster.Must(p.t, m.disk.Detach())
		cluster.Must(p.t, m.disk.Attach())
	}
}

func (p *progressRun) fillDisk(ofActive bool) {
	active := p.status().Active
	match := func(m *machine) bool { return m.responds() && !m.Witness && !m.full && (m.Name == active) == ofActive }
	p.withAny(match, func(m *machine) {
		p.t.Logf("  fill the disk of %s", m.Name)
		cluster.Must(p.t, m.disk.FillUntilRemoved(p.t.Context(), filepath.Join(m.dataDir(), datadir.Reserve)))
		m.full = true
	})
}

// startWithoutVolume restarts a node on an empty directory below its mount point.
func (p *progressRun) startWithoutVolume() {
	m := pickOne(p.rnd, p.machines)
	if m.Alive() {
		p.crash(m)
	}
	p.freeDisk(m)
	p.t.Logf("  unmount the volume of %s", m.Name)
	cluster.Must(p.t, m.disk.Detach())
	m.unmounted = true
	p.run(m)
}

// The repairs report whether they had anything to do.

// run starts or resumes a node.
func (p *progressRun) run(m *machine) bool {
	switch {
	case m.frozen:
		p.t.Logf("  resume %s", m.Name)
		m.Resume()
		m.frozen = false
	case !m.Alive():
		if state := m.Process().State(); state.Exited() && !state.Success() {
			p.t.Fatalf("node %s has failed: %v", m.Name, m.Process().Check())
		}
		p.t.Logf("  start %s", m.Name)
		m.Start()
	default:
		return false
	}
	return true
}

func (p *progressRun) freeDisk(m *machine) bool {
	if !m.full {
		return false
	}
	p.t.Logf("  free the disk of %s", m.Name)
	cluster.Must(p.t, m.disk.Free())
	m.full = false
	return true
}

// returnVolume restarts a node with its volume, and discards what it has stored meanwhile.
func (p *progressRun) returnVolume(m *machine) bool {
	if !m.unmounted {
		return false
	}
	p.stop(m)
	p.t.Logf("  mount the volume of %s", m.Name)
	cluster.Must(p.t, os.RemoveAll(m.dataDir()))
	cluster.Must(p.t, m.disk.Attach())
	m.unmounted, m.returned = false, true
	return p.run(m)
}

// removeDir restarts a node without a part of its data directory, or without all of it for "".
func (p *progressRun) removeDir(m *machine, dir string) {
	p.stop(m)
	p.t.Logf("  remove data/%s of %s", dir, m.Name)
	cluster.Must(p.t, os.RemoveAll(filepath.Join(m.dataDir(), dir)))
	m.removed = append(m.removed, dir)
	p.run(m)
}

func (p *progressRun) repair(m *machine) {
	p.freeDisk(m)
	p.run(m)
}

// repairAll returns a volume last, when the others have all that its node has acknowledged.
func (p *progressRun) repairAll() {
	for _, m := range p.shuffled(p.machines) {
		p.repair(m)
	}
	p.awaitFullStrength()
	p.withAny(func(m *machine) bool { return m.unmounted }, func(m *machine) {
		p.returnVolume(m)
		p.requireProgress()
		p.awaitFullStrength()
	})
}
