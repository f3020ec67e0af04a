package coresim

import (
	"math/rand/v2"

	"repld/test/torture/invariant"
	"repld/wal"
)

// resumeWithin is how long writes may stop if no operator is needed (R30).
const resumeWithin = 40 * sc

// DrawOutage generates a run under automatic failover whose fault phase ends with the healing of
// only a majority of the nodes. No disk loses data, and no operator changes a setting.
func DrawOutage(seed uint64) Config {
	c := Draw(seed)
	r := rand.New(rand.NewPCG(seed, 0x30))
	c.Nodes, c.K, c.Lagged, c.Preferred = 3+r.IntN(2), 1+r.IntN(2), -1, ""
	c.Shared, c.Leases, c.Elections, c.Shrink, c.Outage = true, true, true, r.IntN(2) == 0, true
	c.Length, c.WriteInterval, c.TimeoutDivisor = 4*sc, Time(5+r.IntN(20))*ms, 1+r.IntN(4)
	if r.IntN(4) == 0 {
		c.Lagged = r.IntN(c.Nodes)
	}
	kinds := []Kind{Crash, Crash, Crash, CrashWrite, FailSync, Pause, Cut, Isolate, CutStore, Resets, PacketLoss, Switchover, Demote, Trim}
	c.Events = drawEvents(r, c, kinds, 100+r.IntN(600))
	return c
}

// judgeProgress leaves a lasting fault on at most one node, and checks that writes resume without
// an operator if the others suffice (R30).
func (s *Sim) judgeProgress() {
	const transientFaultsEnd = 4 * sc
	end := s.now + transientFaultsEnd + resumeWithin
	faulty := s.nodes[s.rng.IntN(len(s.nodes))]
	kind := []string{"down", "isolated", "deaf", "mute", "none"}[s.rng.IntN(5)]
	s.traceEvent(faulty, "lasting fault: "+kind)
	for _, n := range s.nodes {
		n.failSync, n.disk.epoch.opsUntilCrash, n.disk.epoch.onCrash = false, 0, nil
		s.after(transientFaultsEnd/2, nil, n.start)
		if kind == "isolated" || kind == "deaf" {
			s.cut(n.id, faulty.id, end-s.now)
		}
		if kind == "isolated" || kind == "mute" {
			s.cut(faulty.id, n.id, end-s.now)
		}
	}
	switch kind {
	case "down":
		faulty.keptDown = true
		defer func() { faulty.keptDown = false }()
		faulty.crash(0)
	case "none":
		faulty = nil
	}
	s.run(s.now+transientFaultsEnd, nil)
	acked := s.stats.Acked
	s.run(end, func() bool { return s.stats.Acked > acked })
	switch {
	case s.stats.Acked > acked:
		s.stats.Resumed++
	case s.check.Err() == nil && s.sufficeWithout(faulty):
		s.check.Fail("R30", "writes do not resume within %d s, although the nodes without a fault suffice", resumeWithin/sc)
	}
}

// sufficeWithout reports whether the nodes other than faulty, which may be nil, can commit and are
// known to have every acknowledged write.
func (s *Sim) sufficeWithout(faulty *node) bool {
	var complete []string
	var newestLog wal.Epoch
	for _, n := range s.nodes {
		if p := n.proc; n != faulty && p != nil && (p.fence.Voter() || faulty == nil) && p.log().End().LSN > 0 {
			complete = append(complete, n.name)
			newestLog = max(newestLog, p.log().Durable().Epoch)
		}
	}
	canCommit := s.c.Shrink || faulty == nil || len(s.nodes)-1 > s.c.K
	return canCommit && invariant.HaveAllWrites(complete, newestLog, s.store.record)
}
