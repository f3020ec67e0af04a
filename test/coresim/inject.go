package coresim

import (
	"repld/failover"
	"repld/wal"
)

type lsn = wal.LSN

// inject executes an event. It ignores events that do not apply in the current state.
func (s *Sim) inject(e Event) {
	if s.faultsStopped {
		return
	}
	n, peer := s.nodes[e.Node], s.nodes[e.Peer]
	s.traceEvent(n, "event "+string(e.Kind), uint64(e.Peer), uint64(e.For), uint64(e.Arg))
	s.stats.Faults++
	switch e.Kind {
	case Freeze:
		n.freeze(e.For)
	case Snapshot:
		n.takeSnapshot()
	case Revert:
		n.revert(e.For)
	case Reconfigure:
		n.reconfigure(e)
	case Reject:
		s.reject(n)
	case Remove:
		s.remove(n)
	case Return:
		s.addBack(n)
	case Crash, CrashWrite, FailSync, Pause, CorruptTail, Wipe, OldCopy:
		s.injectNodeFault(n, e)
	case Cut:
		s.cut(n.id, peer.id, e.For)
		if e.Arg == 1 {
			s.cut(peer.id, n.id, e.For)
		}
	case Isolate:
		for _, o := range s.nodes {
			if o != n {
				s.cut(n.id, o.id, e.For)
				s.cut(o.id, n.id, e.For)
			}
		}
		if e.Arg == 1 {
			s.cutStore(n.id, e.For)
		}
	case CutStore:
		s.cutStore(n.id, e.For)
	case StoreDown:
		for _, o := range s.nodes {
			s.cutStore(o.id, e.For)
		}
	case Resets:
		for _, o := range s.nodes {
			if o != n && o.proc != nil && n.proc != nil && n.proc.voter != nil {
				s.linkBroke(n.proc, o)
				s.linkBroke(o.proc, n)
			}
		}
	case PacketLoss:
		s.net.lossyUntil = s.now + e.For
	case Copy:
		if n.proc == nil {
			n.backup = n.disk.clone()
		} else if d := n.disk.clone(); d.epoch.exists {
			d.epoch.written = d.epoch.synced
			d.log.truncate(d.log.Durable().LSN)
			n.backup = d
		}
	case Trim:
		n.disk.log.trim(n.disk.state.LSN)
	default:
		s.command(n, peer, e)
	}
}

// injectNodeFault injects a fault into one node.
func (s *Sim) injectNodeFault(n *node, e Event) {
	restart := true
	switch e.Kind {
	case Crash:
		n.crash(e.Arg)
	case CrashWrite:
		f := n.disk.epoch
		if restart = false; n.proc == nil {
			return
		}
		f.opsUntilCrash, f.onCrash = e.Arg, func() {
			n.crash(0)
			s.after(e.For, nil, n.start)
		}
	case FailSync:
		n.failSync, restart = n.proc != nil, false
	case Pause:
		n.thaw()
		n.paused, restart = s.now+e.For, false
	case CorruptTail, Wipe, OldCopy:
		if s.otherNodeLacksData(n) || len(n.disk.members.Present(n.configured())) == 1 && len(s.nodes) > 1 {
			return // one disk at a time, as R1 covers, and never the last copy
		}
		s.lossPossible = true
		switch e.Kind {
		case CorruptTail:
			n.corruptTail()
		case Wipe:
			n.wipe()
			if !s.c.RestartWipedEarly {
				s.startEmpty(n, e.For)
				return
			}
		default:
			s.restoredOldCopy = s.restoredOldCopy || n.backup != nil
			n.restoreBackup()
		}
	}
	if restart {
		s.after(e.For, nil, n.start)
	}
}

// startEmpty starts a wiped node once the others are up and agree on an epoch, as an operator must.
// A wiped node has forgotten its promises, so it could help an active that is unaware of being
// deposed to commit (see TestCareless).
func (s *Sim) startEmpty(n *node, d Time) {
	s.after(d, nil, func() {
		if s.faultsStopped || s.othersAgree(n) {
			n.start()
			return
		}
		s.startEmpty(n, 100*ms)
	})
}

// othersAgree reports whether all nodes except but are up and agree on the epoch.
func (s *Sim) othersAgree(but *node) bool {
	var first *proc
	for _, o := range s.nodes {
		switch {
		case o == but, o.removed:
		case o.proc == nil:
			return false
		case first == nil:
			first = o.proc
		case o.proc.fence.Epoch() != first.fence.Epoch() || o.proc.fence.Holder() != first.fence.Holder():
			return false
		}
	}
	return true
}

// otherNodeLacksData reports whether a node other than n has lost data and not yet recovered it.
func (s *Sim) otherNodeLacksData(n *node) bool {
	for _, o := range s.nodes {
		if o != n && (o.rolledBack || s.check.NeedsCatchUp(o.name)) {
			return true
		}
	}
	return false
}

func (s *Sim) cut(from, to int, d Time) { s.net.cut[from][to] = max(s.net.cut[from][to], s.now+d) }

func (s *Sim) cutStore(n int, d Time) {
	s.cut(n, storeID, d)
	s.cut(storeID, n, d)
}

// command executes an operator command.
func (s *Sim) command(n, peer *node, e Event) {
	ignore := func(failover.Report) {}
	o := failover.PromoteOptions{AllowDataLoss: e.Kind == Force}
	if e.Arg > 0 {
		k := e.Arg - 1
		o.K = &k
	}
	switch e.Kind {
	case Promote, Force:
		s.lossPossible = s.lossPossible || e.Kind == Force
		s.promote(n, o, ignore)
	case PromoteTwo:
		s.promote(n, failover.PromoteOptions{}, ignore)
		s.promote(peer, failover.PromoteOptions{}, ignore)
	case PartitionAndPromote:
		for _, a := range s.openNodes() {
			s.cut(n.id, a.id, e.For)
			s.cut(a.id, n.id, e.For)
		}
		s.promote(n, failover.PromoteOptions{}, ignore)
	case Switchover:
		s.switchover(n)
	case Maintain:
		if p := n.proc; p != nil && p.voter != nil && n.paused <= s.now {
			p.voter.setMaintenance(e.Arg == 0)
		}
	case Demote:
		for _, a := range s.openNodes() {
			a.proc.request(func(id uint64) failover.Event { return failover.DemoteRequested{ID: id, Reason: "asked for"} }, ignore)
		}
	}
}

// switchover models switchover.Source.Run, from an active to a ready standby.
func (s *Sim) switchover(to *node) {
	for _, a := range s.openNodes() {
		p := a.proc
		if a == to || a.paused > s.now || !p.streams(to.name) {
			continue
		}
		p.request(func(id uint64) failover.Event { return failover.SwitchoverRequested{ID: id, To: to.name} }, func(r failover.Report) {
			if r.Err == nil {
				s.stats.Switchover++
			}
		})
	}
}
