package sim

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"repld/internal/group"
	"repld/internal/node"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/test/support/faultfs"
	"repld/test/support/groupopts"
	"repld/test/support/memnet"
)

// witnessName is the witness' name in the network.
const witnessName = "w"

// witness is a machine on which a node without data runs, in clusters of two data nodes.
type witness struct {
	l *simulation

	mu          sync.Mutex
	rng         *rand.Rand
	disk        *faultfs.Disk
	proc        *witnessProcess
	starting    bool
	downCount   int    // faults that keep it down
	incarnation uint64 // incremented when the disk is replaced
}

// witnessProcess is one run of a witness.
type witnessProcess struct {
	node    *node.Witness
	fs      *faultfs.FS
	net     *memnet.Endpoint
	probe   *probe
	cancel  context.CancelFunc
	ended   chan struct{}
	result  error // returned by Run
	mayExit bool  // guarded by witness.mu
}

func (w *witness) options(p *witnessProcess, fs *faultfs.FS) node.Options {
	c := w.l.c
	o := node.Options{
		Options: groupopts.New("shop", witnessName, "data"),
		Listen:  p.net.Listen,
		Dial:    dialFrom(p.net),
	}
	o.FS, o.Clock = fs, w.l.clock(c.Nodes)
	o.Logger = slog.New(slog.NewTextHandler(w.l.log, &slog.HandlerOptions{Level: slog.LevelInfo}))
	o.Heartbeat.Interval, o.Heartbeat.Epochs = c.Heartbeat, 4*c.Heartbeat
	o.Heartbeat.Suspect, o.Failover.Lease = 5*c.Heartbeat, 5*c.Heartbeat
	if c.Auto {
		o.Failover.Mode = settings.FailoverAutomatic
	}
	w.l.configureToken(&o)
	for i := range c.Nodes - c.LateNodes {
		o.Peers = append(o.Peers, group.Peer{Name: name(i), Addr: name(i)})
	}
	c.useDefaultTimeouts(&o)
	w.l.allowDozing(&o)
	return o
}

// start starts a process, unless one runs or something keeps it down.
func (w *witness) start() {
	w.mu.Lock()
	if w.proc != nil || w.starting || w.downCount > 0 || w.l.stopping() {
		w.mu.Unlock()
		return
	}
	w.starting = true
	fs := faultfs.New(w.disk, w.rng.Uint64())
	w.mu.Unlock()
	p := &witnessProcess{net: w.l.net.Attach(witnessName), probe: &probe{facts: w.l.facts, node: witnessName}, ended: make(chan struct{})}
	p.fs = fs
	var err error
	p.node, err = node.OpenWitness(w.options(p, fs))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.starting = false
	if err != nil {
		w.l.facts.fail("R8", "the witness does not start after what a disk may do: %v", err)
		return
	}
	s := p.status()
	p.probe.restarted(w.incarnation, s.Epoch, s.Holder)
	w.proc = p
	ctx, cancel := context.WithCancel(context.Background())
	p.cancel = cancel
	w.l.goroutines.Go(func() {
		p.result = p.node.Run(ctx)
		close(p.ended)
		w.exited(p)
	})
}

func (p *witnessProcess) status() admin.NodeStatus {
	return p.node.Status(context.Background(), true).Nodes[0]
}

func (w *witness) exited(p *witnessProcess) {
	p.cutOff()
	w.mu.Lock()
	defer w.mu.Unlock()
	if !p.mayExit {
		w.l.facts.fail("R12", "the witness ended by itself without a reason that was given to it: %v", p.result)
	}
	if w.proc == p {
		w.proc = nil
	}
}

func (p *witnessProcess) cutOff() {
	p.probe.markDead()
	p.net.Close()
}

// kill ends the process immediately. The policy decides which unsynced data survives.
func (w *witness) kill(policy faultfs.Policy) {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.proc
	if p == nil {
		return
	}
	p.mayExit = true
	p.cutOff()
	w.disk = w.disk.Crash(w.disk.Clock().Now(), policy)
	w.proc = nil
	p.cancel()
}

// down ends the process and starts the next one later.
func (w *witness) down(policy faultfs.Policy, d time.Duration, done func()) {
	w.powerOff(policy)
	w.l.after(d, func() {
		w.powerOn()
		done()
	})
}

func (w *witness) keepDown(by int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.downCount += by
}

// sampleEpoch reports the witness's current epoch to the checker (R3).
func (w *witness) sampleEpoch() {
	w.mu.Lock()
	p, incarnation := w.proc, w.incarnation
	w.mu.Unlock()
	if p != nil {
		s := p.status()
		p.probe.promised(incarnation, s.Epoch, s.Holder)
	}
}

// shutDown ends the process cleanly.
func (w *witness) shutDown() {
	w.keepDown(1)
	w.mu.Lock()
	p := w.proc
	if p != nil {
		p.mayExit = true
	}
	w.mu.Unlock()
	if p == nil {
		return
	}
	p.cancel()
	<-p.ended
	if p.result != nil {
		w.l.facts.fail("R12", "the witness does not stop cleanly: %v", p.result)
	}
}
