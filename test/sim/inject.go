package sim

import (
	"context"
	"math/rand/v2"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/faultfs"
)

// inject executes one event on the simulation's main goroutine. It blocks only for Clone.
func (l *simulation) inject(e Event, r *rand.Rand) {
	h := l.hosts[e.Node]
	peer := l.hosts[e.Peer]
	done := l.beginFault(e.Kind)
	lasting := func(undo func()) {
		l.after(e.For, func() {
			undo()
			done()
		})
	}
	cut := l.cut
	switch e.Kind {
	case Crash:
		l.killAndRestart(h, faultfs.Random(r.Uint64()), e.For, done)
	case Kill:
		l.killAndRestart(h, faultfs.Everything(), e.For, done)
	case Blackout:
		for _, h := range l.hosts {
			l.killAndRestart(h, faultfs.Random(r.Uint64()), e.For, func() {})
		}
		l.after(e.For, done)
	case Stop, Reconfigure:
		if e.Kind == Reconfigure {
			h.reconfigured.Store(true)
			h.invited.Store(true)
			l.count(func(s *Stats) { s.Reconfigured++ })
		}
		h.keepDown(true)
		l.goroutines.Go(func() {
			if err := h.stop(); err != nil {
				l.log.logf("a clean stop of %s: %v", h.name, err)
			}
			l.sleep(e.For)
			h.keepDown(false)
			done()
			h.start()
		})
	case Cut:
		undo := []func(){cut(peer.name, h.name)}
		if e.Arg == 1 {
			undo = append(undo, cut(h.name, peer.name))
		}
		lasting(callAll(undo))
	case Isolate:
		lasting(l.isolate(h, e.Arg == 1))
	case CutInbound:
		var undo []func()
		for _, o := range l.peerNames(h) {
			undo = append(undo, cut(o, h.name))
		}
		lasting(callAll(undo))
	case CutStore:
		l.tokens.reachable(h.name, false)
		lasting(func() { l.tokens.reachable(h.name, true) })
	case Reset:
		l.net.Reset(h.name, "")
		l.after(10*time.Millisecond, done)
	case Noise:
		l.net.noise(h.name, true)
		l.net.Reset(h.name, peer.name)
		lasting(func() { l.net.noise(h.name, false) })
	case SlowSync:
		lasting(l.slow(h))
	case Freeze:
		undo := []func(){l.isolate(h, true), l.slow(h), l.cutClients(h.name)}
		lasting(callAll(undo))
	case FailSync:
		l.failOnce(h, faultfs.Rule{Ops: []faultfs.Kind{faultfs.OpSync}, Path: "wal/*.seg", Times: 1, Fault: faultfs.DropPages(errInjected)}, e, done)
	case FailWrite:
		l.failOnce(h, faultfs.Rule{Ops: []faultfs.Kind{faultfs.OpWrite}, Path: "wal/*.seg", Times: 1, Fault: faultfs.Short(r.IntN(500), errInjected)}, e, done)
	case FailEpoch:
		kind := []faultfs.Kind{faultfs.OpSync, faultfs.OpWrite}[r.IntN(2)]
		l.failOnce(h, faultfs.Rule{Ops: []faultfs.Kind{kind}, Path: "epoch", Times: 1, Fault: faultfs.Fail(errInjected)}, e, done)
	case StallSync:
		if p := h.running(); p != nil {
			p.stallSyncs(4 * e.For)
		}
		l.after(4*e.For, done)
	case FillDisk:
		lasting(h.fill(r, 0))
	case BitFlip:
		l.injectBitFlip(h, e, r, done)
	case Wipe:
		l.wipeDisk(h, e.For, done)
	case Clone:
		l.clone(h, e.For)
		done()
	case PartitionAndPromote:
		undo, a := func() {}, l.active()
		if a == h {
			h = peer
		}
		if a != nil && a != h {
			undo = l.isolate(a, false)
			l.startIsolatedClients(a)
		}
		l.promoteAsync(h, admin.PromoteRequest{Reason: "coup"})
		lasting(undo)
	case Promote:
		l.promoteAsync(h, admin.PromoteRequest{})
		done()
	case PromoteTwo:
		l.promoteAsync(h, admin.PromoteRequest{})
		l.promoteAsync(peer, admin.PromoteRequest{})
		done()
	case Force:
		l.promoteAsync(h, admin.PromoteRequest{AllowDataLoss: true, Reason: consentReason + "by hand"})
		done()
	case Switchover:
		l.post(h, admin.Switchover.Path, admin.SwitchoverRequest{To: h.name})
		done()
	case NoWitness:
		l.witness.down(faultfs.Random(r.Uint64()), e.For, done)
	case CutWitness:
		var undo []func()
		for _, o := range l.hosts {
			if undo = append(undo, cut(o.name, witnessName)); e.Arg == 1 {
				undo = append(undo, cut(witnessName, o.name))
			}
		}
		lasting(callAll(undo))
	case Pause:
		l.count(func(s *Stats) { s.Paused++ })
		l.post(h, admin.PauseFailover.Path, admin.PauseFailoverRequest{Reason: "for a test"})
		l.after(e.For, func() { l.post(h, admin.PauseFailover.Path, admin.PauseFailoverRequest{Resume: true}) })
		done()
	case Join:
		l.goroutines.Go(func() { l.join(h, peer, e.Arg == 1) })
		done()
	case Remove:
		l.remove(h)
		done()
	case ClockStep:
		if p := h.running(); p != nil {
			p.node.Group().Voter.Clocks.SetSkew(time.Duration(e.Arg) * time.Hour)
		}
		done()
	case Demote:
		if a := l.active(); a != nil {
			l.post(a, admin.Demote.Path, admin.DemoteRequest{Reason: "for a test"})
		}
		done()
	}
}

// cut blocks the traffic in one direction.
func (l *simulation) cut(from, to string) (undo func()) {
	l.net.Cut(from, to, true)
	return func() { l.net.Cut(from, to, false) }
}

// cutClients blocks the traffic between a node and the clients.
func (l *simulation) cutClients(node string) (undo func()) {
	return callAll([]func(){l.cut(clients, node+"/service"), l.cut(node+"/service", clients)})
}

func callAll(undo []func()) func() {
	return func() {
		for _, fn := range undo {
			fn()
		}
	}
}

func (l *simulation) others(h *host) []*host {
	var hs []*host
	for _, o := range l.hosts {
		if o != h && !o.isRemoved() {
			hs = append(hs, o)
		}
	}
	return hs
}

// peerNames returns the names of a node's peers, including the witness.
func (l *simulation) peerNames(h *host) (names []string) {
	for _, o := range l.others(h) {
		names = append(names, o.name)
	}
	if l.witness != nil {
		names = append(names, witnessName)
	}
	return names
}

// isolate cuts a node off from all others, and from the token store.
func (l *simulation) isolate(h *host, store bool) func() {
	for _, o := range l.peerNames(h) {
		l.net.Cut(h.name, o, true)
		l.net.Cut(o, h.name, true)
	}
	if store {
		l.tokens.reachable(h.name, false)
	}
	return func() {
		for _, o := range l.peerNames(h) {
			l.net.Cut(h.name, o, false)
			l.net.Cut(o, h.name, false)
		}
		if store {
			l.tokens.reachable(h.name, true)
		}
	}
}

// slow makes the syncs of the log slow, as long as the process lives.
func (l *simulation) slow(h *host) func() {
	p := h.running()
	if p == nil {
		return func() {}
	}
	a := p.slowSyncs(2 * time.Second)
	p.slowReads.Add(1)
	return func() {
		a.Stop()
		p.slowReads.Add(-1)
	}
}

// killAndRestart ends a process and starts the next one later.
func (l *simulation) killAndRestart(h *host, policy faultfs.Policy, d time.Duration, done func()) {
	h.keepDown(true)
	h.kill(policy)
	l.after(d, func() {
		h.keepDown(false)
		done()
		h.start()
	})
}

// failOnce makes one disk operation fail. The process then exits, unless no matching operation
// occurs within e.For.
func (l *simulation) failOnce(h *host, rule faultfs.Rule, e Event, done func()) {
	p := h.running()
	if p == nil {
		done()
		return
	}
	a := p.fs.Add(rule)
	l.after(e.For, func() {
		a.Stop()
		done()
	})
}

// wipeDisk empties a node's disk only if all other nodes are healthy and have its data, because R1
// covers one disk at a time. The node restarts once the others are up and agree on the epoch,
// because it has forgotten its promises (see TestCareless in coresim).
func (l *simulation) wipeDisk(h *host, d time.Duration, done func()) {
	if l.c.K == 0 || l.c.Shrink || h.isRemoved() || len(l.others(h)) == 0 || l.unhealthy(false) != "" {
		done()
		return
	}
	h.keepDown(true)
	if !h.kill(faultfs.Nothing()) {
		h.keepDown(false)
		done()
		return
	}
	h.exchangeDisk(faultfs.NewDisk())
	l.goroutines.Go(func() {
		l.sleep(d)
		for !l.stopping() && !l.othersAgree(h) {
			l.sleep(100 * time.Millisecond)
		}
		h.keepDown(false)
		done()
		h.start()
	})
}

// othersAgree reports whether all nodes except h are running and agree on the epoch.
func (l *simulation) othersAgree(h *host) bool {
	var first admin.NodeStatus
	for i, o := range l.others(h) {
		p := o.running()
		if p == nil {
			return false
		}
		s := p.status()
		if i == 0 {
			first = s
		}
		if s.Epoch != first.Epoch || s.Holder != first.Holder {
			return false
		}
	}
	return true
}

// promoteAsync requests a promotion in the background.
func (l *simulation) promoteAsync(h *host, req admin.PromoteRequest) {
	p := h.running()
	if p == nil {
		return
	}
	l.goroutines.Go(func() { _ = l.promote(p, req) })
}

func (l *simulation) promote(p *process, req admin.PromoteRequest) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	began := time.Now()
	_, err := p.node.Promote(ctx, req)
	if ctx.Err() != nil && time.Since(began) >= time.Minute {
		l.facts.fail("R12", "a promotion of %s has lasted a minute: %v", p.h.name, err)
	}
	l.count(func(s *Stats) {
		if err == nil {
			s.Promotions++
		} else {
			s.Refused++
		}
	})
	if err != nil {
		l.log.logf("promotion of %s: %v", p.h.name, err)
	}
	return err
}

// post sends a request to a node's admin API in the background.
func (l *simulation) post(h *host, to string, req any) {
	p := h.running()
	if p == nil {
		return
	}
	l.goroutines.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		_, err := p.post(ctx, to, req)
		switch {
		case err != nil:
			l.log.logf("%s at %s: %v", to, h.name, err)
		case to == admin.Switchover.Path:
			l.count(func(s *Stats) { s.Switchovers++ })
		}
	})
}
