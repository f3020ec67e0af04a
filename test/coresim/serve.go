package coresim

import (
	"slices"

	"repld/replicate"
	"repld/wal"
)

// standby is the per-standby state that outlives a stream: what it acked in this epoch (H2).
type standby struct {
	incarnation uint64
	epoch       wal.Epoch
	acked       wal.LSN
	regressed   wal.LSN
	stream      *senderStream
}

// senderStream models the sending end of a stream, using the production replicate.Progress.
type senderStream struct {
	p        *proc
	t        *stream
	peer     *node
	hello    hello
	epoch    wal.Epoch
	standby  *standby // nil for a fast-forward
	hadAcked bool
	progress *replicate.Progress

	sentCommit      wal.LSN
	sentSyncVersion uint64
	durable         wal.LSN
	counts          bool
	finished        bool
	pumping         bool
}

func (p *proc) acceptStream(t *stream, h hello) {
	sv := &senderStream{p: p, t: t, peer: t.ends[standbyEnd].n, hello: h, epoch: p.fence.Epoch(), progress: replicate.NewProgress(p.log())}
	t.sender = sv
	if h.epoch > sv.epoch {
		p.observe(epochState{epoch: h.epoch}) // the holder is learned later through gossip
		sv.refuse("epoch here is lower")
		return
	}
	if h.purpose == replicate.FastForward && h.epoch != sv.epoch || !p.mayServe(h.purpose) {
		sv.refuse("not serving")
		return
	}
	sv.sentSyncVersion = p.sync.Version
	end := p.log().End().LSN
	if h.purpose == replicate.Follow {
		sv.join()
	}
	p.senders = append(p.senders, sv)
	p.reportEpoch()
	sv.send(welcome{epoch: sv.epoch, holder: p.fence.Holder(), sync: p.sync, committed: min(p.commit.lsn, end), end: end})
	sv.act(sv.progress.Join(h.start, h.end))
	sv.beat()
}

// mayServe reports whether this node may serve a stream with the given purpose.
func (p *proc) mayServe(purpose replicate.StreamPurpose) bool {
	return p.fence.Epoch() != 0 && (purpose != replicate.Follow || p.serving == p.fence.Epoch())
}

// join registers the stream for its standby. Only a standby's newest stream may ack.
func (sv *senderStream) join() {
	p, name := sv.p, sv.peer.name
	b := p.standbys[name]
	if b == nil {
		b = &standby{}
		p.standbys[name] = b
	}
	if b.stream != nil {
		b.stream.end()
	}
	b.stream, sv.standby = sv, b
	if b.epoch != sv.epoch {
		b.epoch, b.acked, b.regressed = sv.epoch, 0, 0
	}
	if b.incarnation != sv.hello.incarnation {
		if b.acked > 0 && !p.s.mutant(KeepWipedAcks) {
			p.updateRule(func() { p.commit.rule.Forget(name) })
		}
		b.incarnation, b.acked, b.regressed = sv.hello.incarnation, 0, 0
	}
	sv.hadAcked = b.acked > 0
}

func (sv *senderStream) send(msg any) { sv.t.send(senderEnd, msg) }

func (sv *senderStream) refuse(why string) {
	sv.send(reject{why: why, epoch: sv.p.fence.Epoch(), holder: sv.p.fence.Holder()})
	sv.end()
}

func (sv *senderStream) end() {
	if sv.finished {
		return
	}
	sv.finished = true
	sv.t.close(senderEnd)
	sv.p.senders = slices.DeleteFunc(sv.p.senders, func(o *senderStream) bool { return o == sv })
	if b := sv.standby; b != nil && b.stream == sv {
		b.stream = nil
	}
}

func (p *proc) dropAll() {
	for _, sv := range slices.Clone(p.senders) {
		sv.end()
	}
}

// fenced ends the stream when this node may not serve it any more.
func (sv *senderStream) fenced() bool {
	if sv.p.fence.Epoch() == sv.epoch {
		return false
	}
	sv.refuse("epoch here is higher")
	return true
}

// act executes an action returned by replicate.Progress.
func (sv *senderStream) act(a replicate.Action, err error) {
	if err != nil {
		sv.p.s.tracef(sv.p.n, "stream to %s: %v", sv.peer.name, err)
		sv.end()
		return
	}
	if sv.detectsRollback(a) && sv.p.exitOnRollback(sv.hello.end) {
		sv.end()
		return
	}
	switch a.Op {
	case replicate.OpProbe:
		sv.send(probe{a.LSN})
	case replicate.OpBegin:
		b := begin{from: a.From}
		if b.revoke = sv.checkRegression(a.From.LSN); b.revoke {
			b.target = sv.p.log().End().LSN
		}
		sv.send(b)
	case replicate.OpStream:
		sv.sentCommit = 0
		sv.pump()
	case replicate.OpSnapshot:
		sv.seed(a.Reason)
	}
}

// checkRegression reports whether the standby lacks records that it acked earlier in this epoch,
// and retracts its acks if so (H2).
func (sv *senderStream) checkRegression(at wal.LSN) bool {
	b := sv.standby
	if b == nil || b.stream != sv || at >= b.acked {
		return false
	}
	sv.retractAcks()
	return true
}

func (sv *senderStream) retractAcks() {
	b := sv.standby
	b.regressed = b.acked
	sv.counts = false
	sv.p.updateRule(func() { sv.p.commit.rule.Forget(sv.peer.name) })
}

// seed sends a checkpoint of the state.
func (sv *senderStream) seed(reason string) {
	p := sv.p
	p.s.tracef(p.n, "seeding %s: %s", sv.peer.name, reason)
	p.s.after(p.s.between(ms, 20*ms), p, func() {
		if !sv.finished && !sv.fenced() {
			sv.send(seed{p.applied, p.log().history()})
		}
	})
}

// beat sends heartbeats while the stream lasts.
func (sv *senderStream) beat() {
	sv.p.s.after(100*ms, sv.p, func() {
		if sv.finished || sv.fenced() {
			return
		}
		if !sv.p.mayServe(sv.hello.purpose) {
			sv.refuse("not serving any more")
			return
		}
		sv.heartbeat()
		sv.beat()
	})
}

func (sv *senderStream) heartbeat() {
	end := sv.p.log().End().LSN
	c := min(sv.p.commit.lsn, end)
	sv.sentCommit = max(sv.sentCommit, c)
	sv.send(heartbeat{epoch: sv.epoch, committed: c, end: end})
}

// pumpAll wakes all streams to send any new frames, committed LSN or sync set.
func (p *proc) pumpAll() {
	for _, sv := range p.senders {
		sv.pump()
	}
}

func (sv *senderStream) pump() {
	if sv.pumping || sv.finished {
		return
	}
	sv.pumping = true
	sv.p.s.after(sv.p.s.between(0, 300*us), sv.p, func() {
		sv.pumping = false
		if !sv.finished && sv.progress.State() == replicate.StateStream {
			sv.stream()
		}
	})
}

// stream sends everything that is pending.
func (sv *senderStream) stream() {
	p := sv.p
	for {
		f, err := p.log().after(sv.progress.Sent())
		if err == errDiverged {
			sv.end()
			return
		}
		if err != nil {
			sv.act(sv.progress.Trimmed(), nil)
			return
		}
		if f == nil {
			break
		}
		if sv.fenced() || p.forks(f.end.LSN, sending) {
			return
		}
		if err := sv.progress.SentFrame(f.prev, f.end, f.first); err != nil {
			p.s.check.Fail("R4", "sender of %s: %v", p.n.name, err)
			return
		}
		sv.sentCommit = max(sv.sentCommit, f.committed)
		sv.send(f)
	}
	if p.sync.Version != sv.sentSyncVersion && sv.hello.purpose == replicate.Follow {
		if sv.fenced() {
			return
		}
		sv.sentSyncVersion = p.sync.Version
		sv.send(notice{sv.epoch, p.sync})
	}
	if min(p.commit.lsn, p.log().End().LSN) > sv.sentCommit {
		sv.heartbeat()
	}
}

// receive handles a message from the standby.
func (sv *senderStream) receive(msg any) {
	if sv.finished {
		return
	}
	switch m := msg.(type) {
	case ack:
		sv.acked(m)
	case ready:
		sv.act(sv.progress.Ready(m.at))
	case probed:
		sv.act(sv.progress.Probed(m.at, m.ok))
	case rebuild:
		sv.act(sv.progress.Rebuild(m.reason))
	case resumed:
		sv.act(sv.progress.Join(m.start, m.end))
	case reject:
		if m.epoch > sv.epoch {
			sv.p.observe(epochState{epoch: m.epoch, holder: m.holder})
		}
		if !sv.p.dead {
			sv.end()
		}
	}
}

func (sv *senderStream) acked(a ack) {
	if a.epoch != sv.epoch {
		sv.end()
		return
	}
	err := sv.progress.Acked(a.durable)
	b := sv.standby
	if b == nil {
		if err != nil {
			sv.end()
		}
		return
	}
	if b.stream != sv {
		sv.end()
		return
	}
	if err != nil {
		if a.durable < b.acked {
			sv.retractAcks()
		}
		sv.end()
		return
	}
	if a.durable >= b.regressed {
		b.regressed = 0
	}
	sv.durable, sv.counts = a.durable, a.voter && b.regressed == 0
	if sv.p.s.mutant(CountAllAcks) {
		sv.counts = true
	}
	if sv.counts {
		b.acked = max(b.acked, a.durable)
		if b.incarnation == sv.peer.disk.incarnation {
			sv.p.s.check.Counted(sv.peer.name, "a commit", sv.peer.disk.log)
		}
		sv.p.updateRule(func() { sv.p.commit.rule.Acked(sv.peer.name, a.durable, a.sync) })
	}
	sv.p.changed()
}

// durableAt returns the durable LSN last acked by a standby.
func (p *proc) durableAt(standby string) wal.LSN {
	for _, sv := range p.senders {
		if sv.peer.name == standby && sv.hello.purpose == replicate.Follow {
			return sv.durable
		}
	}
	return 0
}
