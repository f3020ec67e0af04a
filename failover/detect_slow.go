package failover

import (
	"fmt"
	"slices"
)

// Every commit waits for the disk of the active. One that stays far slower than its standbys
// therefore switches over, provided that its successor can commit without it (R34).

// isFarFaster reports whether p is a standby that keeps up, and is far faster than this node.
func (d *Detector) isFarFaster(p *peerView) bool {
	if p == nil || p.suspected || p.beat.Role != RoleStandby || p.beat.Epoch != d.self.Epoch {
		return false
	}
	c := p.beat.Condition()
	keepsUp := c.LogCounts(false) && p.beat.Position.LSN+maxCandidateLag >= d.self.Position.LSN
	stays := !c.Stopping && !d.self.Members.IsDrained(p.beat)
	return keepsUp && stays && c.CanAcknowledge(Condition{}) && d.self.Condition().farSlowerThan(c)
}

// wouldCommitFaster reports whether p would commit on fast disks alone, serve the same clients, and
// have no reason to hand the role back.
func (d *Detector) wouldCommitFaster(p *peerView) bool {
	if !d.isFarFaster(p) || p.beat.Limited || p.beat.Sick != "" || p.beat.Condition().LowSpace {
		return false
	}
	fast := 0
	for _, n := range p.beat.Linked {
		if d.self.Sync.Has(n) && d.isFarFaster(d.peers[n]) {
			fast++
		}
	}
	return fast >= max(d.o.SyncK, d.self.Sync.K)
}

func (d *Detector) observeSlowness() {
	faster := func(n string) bool { return d.wouldCommitFaster(d.peers[n]) }
	switch former := d.SlowPredecessor(); {
	case former != "":
		d.slowSince = 0
		d.peers[former].slowActiveUntil = d.now + slowActiveMemory
	case d.o.SlowAfter == 0, d.self.Role != RoleActive, !slices.ContainsFunc(d.o.Nodes, faster):
		d.slowSince = 0
	case d.slowSince == 0:
		d.slowSince = d.now
	}
}

// SlowPredecessor returns a node that was slow only while it was the active, if this node is now
// the active and slow too, and has not been fast for helpedAfter. Otherwise it returns "".
// The load is then the cause, and another switchover would not help either (R36).
func (d *Detector) SlowPredecessor() string {
	if d.self.Role != RoleActive || !d.self.Condition().Slow() {
		return ""
	}
	for _, n := range d.o.Nodes {
		p := d.peers[n]
		recent := p != nil && d.now+slowActiveMemory-helpedAfter < p.slowActiveUntil
		if recent && !p.slowAsStandby && !p.beat.Condition().Slow() {
			return n
		}
	}
	return ""
}

// reasonToLeaveSlowDisk returns why this active should hand its role to p, or "".
func (d *Detector) reasonToLeaveSlowDisk(p *peerView) string {
	if d.slowSince == 0 || d.now-d.slowSince < d.o.SlowAfter || !d.wouldCommitFaster(p) {
		return ""
	}
	own, theirs := d.self.Condition().SyncTime, p.beat.Condition().SyncTime
	return fmt.Sprintf("a sync takes %d ms on %s, and %d ms on %s",
		own.Milliseconds(), d.o.Node, theirs.Milliseconds(), p.beat.Node)
}

// slowActiveMemory is how long a node is remembered to have been far slower when it was last the
// active. Its disk may be slow only under that load, so there is no failback to it meanwhile.
const slowActiveMemory Mono = 3600e9

// helpedAfter is how long an active must be fast for a later slowness to be blamed on its own disk.
const helpedAfter Mono = 300e9

// settleTime is how long a former active may still be slow because of the load that it had.
const settleTime Mono = 20e9

// observeActiveSpeed is called for each heartbeat of p.
func (d *Detector) observeActiveSpeed(p *peerView) {
	farSlower := p.beat.Condition().farSlowerThan(d.self.Condition())
	switch {
	case d.o.SlowAfter == 0:
	case p.beat.Role != RoleActive:
		settled := d.now+slowActiveMemory-settleTime >= p.slowActiveUntil
		p.slowAsStandby = p.slowAsStandby || (settled && farSlower)
	case farSlower:
		p.slowAsStandby = false
		p.slowActiveUntil = d.now + slowActiveMemory
	case !p.beat.Condition().Slow():
		p.slowActiveUntil = 0
	}
}

// isFastEnoughForFailback reports whether a failback to p would keep the speed of commits.
func (d *Detector) isFastEnoughForFailback(p *peerView) bool {
	return d.now >= p.slowActiveUntil && !p.beat.Condition().slowerThan(d.self.Condition())
}

// syncsPerLease covers what a voter may have to persist before the active has a lease again: an
// election of the token log, a token, an epoch and a membership record.
const syncsPerLease = 25

// stepDownAfter returns how long this active continues without a lease. If it waits for the disk of
// a peer, a new epoch would only give that disk the same work again.
func (d *Detector) stepDownAfter() Mono {
	var slowest Mono
	for _, p := range d.peers {
		if took := p.beat.Condition().SyncTime; !p.suspected && took >= SlowSync {
			slowest = max(slowest, min(took, maxUsableSync))
		}
	}
	return d.o.StepDown + syncsPerLease*slowest
}
