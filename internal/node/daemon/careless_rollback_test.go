//go:build integration

package daemon

import (
	"context"
	"fmt"
	"slices"
	"time"

	"repld/internal/operate/admin"
)

// activeAndStandby returns the active and one of its standbys, which is nil without peers.
func (o *archiveOperator) activeAndStandby() (active, standby *simHost) {
	active = o.active()
	if others := slices.DeleteFunc(slices.Clone(o.data), func(h *simHost) bool { return h == active }); len(others) > 0 {
		standby = pick(o.rng, others...)
	}
	return active, standby
}

// lastSurvivor promotes a standby that has missed writes, while all other nodes are down. It may
// lose none of them, because the archive has them.
func (o *archiveOperator) lastSurvivor() {
	active, h := o.activeAndStandby()
	if h == nil {
		return
	}
	o.logf("OPERATION: %s misses writes and is the last survivor", h.name)
	o.kill(h)
	alone := admin.PromoteRequest{Sync: new(0), AllowDataLoss: true}
	if len(o.data) == 2 {
		o.order(active, commandTimeout, alone)
	}
	o.awaitArchive()
	for _, other := range o.hosts {
		o.kill(other)
	}
	o.start(h)
	time.Sleep(5 * time.Second)
	if _, err := admin.Promote.Call(context.Background(), h.process.admin, admin.PromoteRequest{Sync: alone.Sync}, ignoreEvent); err == nil {
		o.failWithStatus("a survivor that lacks acknowledged writes is promoted without consent")
	}
	_, err := admin.Promote.Call(context.Background(), h.process.admin, alone, ignoreEvent)
	o.must(err)
	time.Sleep(10 * time.Second) // an active without a lease would step down
	o.account(h)
}

// holdStandby puts a standby on hold once it has applied every write. It returns nil without peers.
func (o *archiveOperator) holdStandby() (*simHost, admin.HoldReplayResult) {
	active, h := o.activeAndStandby()
	if h == nil {
		return nil, admin.HoldReplayResult{}
	}
	end := active.status().End
	o.await("the standby does not apply the log", func() bool { return h.status().Applied.LSN >= end.LSN })
	held, err := admin.HoldReplay.Call(context.Background(), h.process.admin, admin.HoldReplayRequest{}, nil)
	o.must(err)
	o.logf("OPERATION: %s is held at %s", h.name, held.Applied)
	return h, held
}

// hold checks that no power failure or reseed changes the state of a held standby.
func (o *archiveOperator) hold() {
	h, held := o.holdStandby()
	if h == nil {
		return
	}
	o.act(o.randomBackup,
		func() { o.order(h, commandTimeout, admin.ReseedRequest{Node: h.name, Archive: o.rng.IntN(2) == 0}) })
	o.logf("restart %s", h.name)
	o.kill(h)
	o.start(h)
	time.Sleep(3 * time.Second)
	if s := h.status(); s.Hold == nil || s.Blank || s.Applied != held.Applied {
		o.failWithStatus(fmt.Sprintf("%s was held at %s, and is at %s with the hold %v", h.name, held.Applied, s.Applied, s.Hold))
	}
	_, err := admin.HoldReplay.Call(context.Background(), h.process.admin, admin.HoldReplayRequest{Release: true}, nil)
	o.must(err)
}

func (o *archiveOperator) rollbackDeletion() { o.rollback("DEL members", "DEL members", "DEL members") }

func (o *archiveOperator) rollbackFlush() { o.rollback("FLUSHALL", "CLEAR", "") }

// rollback undoes a deletion as docs/operating/time-travel.md says. The promotion must name every
// write that it discards, and salvage must bring them back without repeating the deletion.
func (o *archiveOperator) rollback(mistake, effect, except string) {
	o.active().command("DEL members")
	o.mustReply(o.active(), "SADD members old", ":1")
	h, _ := o.holdStandby()
	if h == nil {
		return
	}
	active := o.active()
	o.logf("MISTAKE: %s", mistake)
	active.command(mistake)
	o.mustReply(active, "SADD members new", ":1")
	for range 3 {
		o.writeTo(active)
		time.Sleep(pick(o.rng, 0, archiveInterval))
	}
	if o.rng.IntN(2) == 0 {
		o.mustBackup(active) // of records that will be discarded
	}
	end := active.status().End
	o.await("the held standby does not receive the log", func() bool { return h.status().Durable.LSN >= end.LSN })
	result, err := admin.Promote.Call(context.Background(), h.process.admin, admin.PromoteRequest{
		Before:    effect,
		AcceptCut: true,
	}, ignoreEvent)
	o.must(err)
	o.logf("%s is promoted at LSN %d", h.name, result.Moment.LSN)
	o.account(h, lossAfter(result.Moment.LSN))
	o.salvage(h, except)
	o.account(h)
	o.mustReply(h, "SISMEMBER members old", ":1")
	o.recover()
	o.awaitArchive()
	o.audit()
}

// salvage reapplies the records that h has quarantined last.
func (o *archiveOperator) salvage(h *simHost, except string) {
	all, err := admin.DivergedSuffixes.Call(context.Background(), h.process.admin, admin.None{})
	o.must(err)
	all = slices.DeleteFunc(all, func(s admin.DivergedSuffix) bool { return s.Node != h.name })
	if len(all) == 0 {
		o.t.Fatalf("%s has quarantined nothing", h.name)
	}
	last := slices.MaxFunc(all, func(x, y admin.DivergedSuffix) int { return x.Time.Compare(y.Time) })
	request := admin.SalvageRequest{Name: last.Name, Except: except, Apply: true}
	result, err := admin.Salvage.Call(context.Background(), h.process.admin, request, ignoreEvent)
	o.must(err)
	o.logf("salvage: %+v", result.Items)
	if !slices.ContainsFunc(result.Items, func(i admin.SalvageItem) bool { return i.Key == "members" && i.Reason != "" }) {
		o.t.Fatal("salvage does not name the write that builds on the mistake as a conflict")
	}
}

func (o *archiveOperator) mustReply(h *simHost, command, want string) {
	o.t.Helper()
	if got := h.command(command); got != want {
		o.t.Fatalf("%s answers %q to %s, want %s", h.name, got, command, want)
	}
}
