package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"repld/test/torture/invariant"
	"repld/wal"
)

const (
	// resumeWithin is how long writes may stop if no operator is needed. It allows for the back-off
	// after a series of failovers.
	resumeWithin = 50 * time.Second
	// steadyFor is how long one active must accept all writes before they count as resumed.
	steadyFor = 8 * time.Second
)

// judgeProgress checks R30, and reports whether writes have resumed. They must do so by themselves
// if the nodes without a fault suffice, and otherwise through the remedies that status names.
func (o *outage) judgeProgress() bool {
	for remedies := 0; !o.writesResume(); remedies++ {
		switch {
		case o.facts.err() != nil:
		case o.needsNoOperator():
			o.facts.fail("R30", "writes do not resume, although the nodes without a fault suffice:\n%s", o.describe())
		case remedies > len(o.hosts):
			o.facts.fail("R30", "writes do not resume after %d remedies:\n%s", remedies, o.describe())
		default:
			o.executeRemedy()
		}
		if o.facts.err() != nil {
			return false
		}
	}
	return true
}

// writesResume reports whether a period of steadyFor without a failed write or a new epoch begins
// within resumeWithin.
func (o *outage) writesResume() bool {
	began := time.Now()
	var since time.Time
	var steadyEpoch wal.Epoch
	for o.facts.err() == nil {
		o.startAll()
		epoch, written := o.probeWrite()
		if !written || epoch != steadyEpoch {
			since, steadyEpoch = time.Now(), epoch
		}
		if since.Sub(began) > resumeWithin+o.c.Lag {
			return false
		}
		if time.Since(since) >= steadyFor {
			o.count(func(s *Stats) {
				s.Resumed++
				s.LongestOutage = max(s.LongestOutage, since.Sub(began))
			})
			return true
		}
		o.sleep(time.Second)
	}
	return false
}

// probeWrite writes once to the active, and returns its epoch if it acknowledged the write.
func (o *outage) probeWrite() (epoch wal.Epoch, written bool) {
	a := o.active()
	if a == nil {
		return 0, false
	}
	p := a.running()
	if p == nil || o.writeOnce(a.name, "progress") != nil {
		return 0, false
	}
	return p.status().Epoch, true
}

// needsNoOperator reports whether the nodes without a fault are a quorum, can commit, and include
// a fit node that is known to get every acknowledged write. It restates R5 and R30 without the
// product's rules, and says no where it is in doubt.
func (o *outage) needsNoOperator() bool {
	voters := o.c.voters()
	sound := slices.DeleteFunc(slices.Clone(voters), func(n string) bool {
		_, faulty := o.faults[n]
		return faulty || o.lostState[n]
	})
	if len(sound) == len(voters) {
		return true
	}
	var data []*process
	for _, p := range o.up() {
		if slices.Contains(sound, p.h.name) {
			data = append(data, p)
		}
	}
	if len(sound) <= len(voters)/2 || (len(data) <= o.c.K && !o.c.Shrink) || o.facts.latestActive() == "" {
		return false
	}
	// A lagged node keeps its delay after a planned stop, and beside an active.
	laggedMayLead := !o.stoppedCleanly.Load() && o.active() == nil
	var complete []string
	var newestLog wal.Epoch
	var fit bool
	for _, p := range data {
		if s := p.status(); !s.Blank && (s.Voter || len(data) == len(o.hosts)) {
			complete = append(complete, s.Node)
			newestLog = max(newestLog, s.Durable.Epoch)
			fit = fit || p.h.id != o.c.Lagged || laggedMayLead
		}
	}
	if !fit {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	token, err := data[0].node.Group().Token.Load(ctx)
	if err != nil {
		o.log.logf("a majority cannot read the token: %v", err)
		return true
	}
	return invariant.HaveAllWrites(complete, newestLog, token)
}

// describe says what each running data node reports.
func (o *outage) describe() (text string) {
	for node, f := range o.faults {
		text += fmt.Sprintf("  %s has the fault %s\n", node, f.kind)
	}
	for _, p := range o.up() {
		s, all := p.status(), p.node.Status(context.Background(), false)
		text += fmt.Sprintf("  %s: %s in epoch %d of %s, sync %v, voter %v, log to %v; %+v; not serving: %q; alarms %q\n",
			s.Node, s.Role, s.Epoch, s.Holder, s.Sync, s.Voter, s.Durable, s.Failover, s.NotServing, s.Alarms)
		text += fmt.Sprintf("    forecast %+v; remedies %q\n", all.TakeOver, all.Remedies)
	}
	return text
}
