package coresim

import (
	"slices"

	"repld/failover"
	"repld/wal"
)

// disk is the state that survives a process restart.
type disk struct {
	incarnation uint64 // 0: new
	epoch       *epochFile
	token       tokenStore // unless one is shared
	log         *simLog
	state       wal.Position  // what the state has flushed
	staged      *wal.Position // a received snapshot that is complete and not installed
	paused      failover.Maintenance
	seen        map[string]failover.ObservedPosition
	members     *failover.Members
	doubt       bool         // a tail was cut that may have been durable (R8)
	saved       int          // number of quarantined frames (R9)
	divergedEnd wal.Position // highest end position of those frames
	firstEpoch  wal.Epoch    // see failover.Answer.FirstEpoch
}

func newDisk() *disk {
	return &disk{epoch: &epochFile{}, log: &simLog{}, members: &failover.Members{}}
}

func (d *disk) clone() *disk {
	c := *d
	c.epoch, c.log = d.epoch.clone(), d.log.clone()
	return &c
}

// node is one data node: a disk, and a process while there is one.
type node struct {
	s    *Sim
	id   int
	name string

	drift        Time // clock drift, in parts per 1000
	leaseDrift   Time // drift of the lease clock
	disk         *disk
	proc         *proc
	paused       Time
	lease        Time              // configured lease duration
	manual       bool              // configured for manual failover
	frozen       bool              // paused together with its clocks
	missed       Time              // time that the clocks lost while frozen
	failSync     bool              // the next sync of the log fails
	backup       *disk             // an earlier copy of the disk
	snapshot     *vmSnapshot       // an earlier copy of disk and memory
	keptDown     bool              // a lasting fault prevents its start
	removed      bool              // it has learned that it was removed
	rejoinedWith *failover.Members // the membership when it was added back

	// The remaining fields are known only to the simulator. rolledBack means that the disk has lost
	// records up to missingUpTo.
	rolledBack     bool
	missingUpTo    wal.LSN
	reverts        int       // number of VM rollbacks
	forgotWrites   bool      // it had written as the active since the snapshot
	forgottenEpoch wal.Epoch // the epoch it had promised before the rollback
	lastEpoch      wal.Epoch // its epoch when its last process ended
}

func (s *Sim) addNode(id int) {
	n := &node{s: s, id: id, name: name(id), disk: newDisk(), lease: leaseLength}
	if d := s.c.Drift; d > 0 {
		n.drift = Time(s.rng.IntN(2*d+1) - d)
	}
	if s.c.Leases && s.c.Drift > 0 {
		n.leaseDrift = Time(s.rng.IntN(81) - 40)
	}
	s.nodes = append(s.nodes, n)
}

// crash kills the process. loss selects how much unsynced data survives: 0 a random part, 1 none, 2
// all.
func (n *node) crash(loss int) {
	p, d := n.proc, n.disk
	if p == nil {
		return
	}
	n.s.traceEvent(n, "crash", uint64(loss), uint64(d.log.End().LSN), uint64(d.log.Durable().LSN))
	p.dead, n.proc, n.failSync, n.lastEpoch = true, nil, false, p.fence.Epoch()
	n.thaw()
	n.s.peerDied(p)
	if n.s.c.Leases {
		n.s.resetLinksOfDead(n)
	}
	d.epoch.crash(n.s.rng)
	keep := len(d.log.frames)
	if unsynced := keep - d.log.durable; unsynced > 0 {
		switch loss {
		case 0:
			keep = d.log.durable + n.s.rng.IntN(unsynced+1)
		case 1:
			keep = d.log.durable
		}
	}
	if keep < len(d.log.frames) {
		d.log.truncate(d.log.endOf(keep).LSN)
		// A torn write cannot always be distinguished from corruption.
		d.doubt = d.doubt || n.s.rng.IntN(3) == 0
	}
	d.flush(n.s, p.applied)
}

// flush moves the persisted state to a random position between the flushed and the applied one.
func (d *disk) flush(s *Sim, applied wal.Position) {
	from, to := d.log.upTo(d.state.LSN), d.log.upTo(applied.LSN)
	if d.log.start.LSN > d.state.LSN || to <= from || s.rng.IntN(2) == 0 {
		return
	}
	d.state = d.log.endOf(from + s.rng.IntN(to-from+1))
}

// start recovers the disk and begins as a standby as a node does.
func (n *node) start() {
	s, d := n.s, n.disk
	if n.proc != nil || n.removed || n.keptDown || s.check.Err() != nil {
		return
	}
	s.stats.Restarts++
	fresh := d.incarnation == 0
	if fresh {
		s.records++
		d.incarnation = s.records
	}
	slots, _, err := failover.OpenSlots(failover.StateFileOptions{FS: epochFS{f: d.epoch}, Dir: "d", Create: fresh || !d.epoch.exists})
	if err != nil {
		s.check.Fail("R12", "%s does not start: %v", n.name, err)
		return
	}
	p := newProc(n, failover.NewFence(slots))
	n.proc = p
	s.traceEvent(n, "start", d.incarnation, uint64(p.fence.Epoch()), uint64(d.log.End().LSN))
	s.check.Restarted(n.name, d.incarnation, p.fence.Epoch(), p.fence.Holder())
	d.log.durable, d.log.claimed, d.log.failed = len(d.log.frames), 0, false
	if d.staged != nil {
		p.resetToSnapshot(*d.staged, 0, nil)
	}
	if !d.log.has(d.state) {
		s.check.Fail("R12", "%s does not start: its state is at %v, its log ends at %v", n.name, d.state, d.log.End())
		return
	}
	p.boot()
}

// wipe loses the disk.
func (n *node) wipe() {
	n.crash(1)
	n.s.traceEvent(n, "wipe")
	n.s.check.Wiped(n.name)
	n.disk, n.rolledBack = newDisk(), false
}

// corruptTail damages the last frame, which recovery then truncates, marking the log as in doubt.
// It leaves a frame that the state proves durable, because the node would refuse to start.
func (n *node) corruptTail() {
	n.crash(2)
	d := n.disk
	end := d.log.End()
	if k := len(d.log.frames); k > 1 && d.state.LSN <= d.log.frames[k-2].end.LSN {
		d.log.truncate(d.log.frames[k-2].end.LSN)
		d.doubt = true
		n.s.traceEvent(n, "rot", uint64(end.LSN))
		n.markMissing(end.LSN)
	}
}

// restoreBackup restores the copy, if there is one.
func (n *node) restoreBackup() {
	if n.backup == nil || n.backup.incarnation != n.disk.incarnation {
		return
	}
	had := n.disk.log.Durable()
	n.crash(1)
	n.disk = n.backup.clone()
	if n.disk.log.End().Epoch < had.Epoch && !n.s.c.Shared && !n.s.othersKnow(n, had.Epoch) {
		n.s.stats.BrokenPromises++
		n.s.stopped = errOutsideGuarantees // no disk shows that the epoch has existed
	}
	n.s.stats.RestoredDisks++
	n.s.traceEvent(n, "set back", uint64(had.LSN), uint64(n.disk.log.End().LSN))
	n.s.check.RolledBack(n.name)
	n.markMissing(had.LSN)
}

// othersKnow reports whether a node other than but has heard of an epoch.
func (s *Sim) othersKnow(but *node, epoch wal.Epoch) bool {
	return slices.ContainsFunc(s.nodes, func(o *node) bool {
		return o != but && (o.lastEpoch >= epoch || o.proc != nil && o.proc.fence.Epoch() >= epoch)
	})
}

func (n *node) markMissing(lsn wal.LSN) {
	n.rolledBack, n.missingUpTo = true, max(n.missingUpTo, lsn)
}
