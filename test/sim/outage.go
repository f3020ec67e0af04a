package sim

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"repld/test/support/faultfs"
)

// Outage is the end of a fault phase after which only some nodes are healed. The run then judges
// progress (R30).
type Outage struct {
	// Start is Blackout, TornWrite or Shutdown if the outage begins with a restart of all nodes.
	Start Kind
	// Lasting has the fault of each node that is not healed. It ends only as part of a remedy, or
	// after the last verdict.
	Lasting map[string]Kind
	// HalfBroken, if it has a fault, takes the place of the random forecast event.
	HalfBroken HalfBroken
	// BadDay, unless it is nil, takes that place too.
	BadDay *BadDay
}

// Faults that occur only in an [Outage].
const (
	Shutdown    Kind = "shutdown"   // all nodes stop cleanly, in any order
	TornWrite   Kind = "torn-write" // all nodes lose power during a write, which most of them tear
	NoVolume    Kind = "no-volume"  // node has an empty directory for some time
	CutOutbound Kind = "mute"       // node can receive but not send
)

// String formats the outage on one line.
func (o *Outage) String() string {
	if o == nil {
		return "none"
	}
	return fmt.Sprintf("%q %v %v", o.Start, o.Lasting, o.HalfBroken)
}

// DrawOutage generates a short run under automatic failover that ends in an [Outage]. No operator
// promotes a node, not even the first one, unless status says so.
func DrawOutage(seed uint64) Config {
	r := rand.New(rand.NewPCG(seed, 0x30))
	c := Draw(seed)
	c.Nodes, c.K, c.Lagged = []int{2, 2, 2, 3, 3, 3, 4}[r.IntN(7)], 1, -1
	c.Witness, c.Shared, c.Raft, c.Auto = c.Nodes%2 == 0, true, r.IntN(4) > 0, true
	c.Shrink, c.MaxLoss, c.Hook, c.Scrub, c.Skews = r.IntN(4) > 0 || c.Nodes == 2, false, false, false, nil
	if c.Nodes > 2 && r.IntN(5) == 0 {
		c.K = 2
	}
	if c.Nodes == 2 && r.IntN(6) == 0 {
		c.Shrink = false
	}
	if r.IntN(4) == 0 {
		c.Lagged, c.Lag = r.IntN(c.Nodes), time.Duration(1+r.IntN(4))*time.Second
	}
	c.Heartbeat, c.Writers, c.WriteInterval = 400*time.Millisecond, 2, time.Duration(c.Burst)*100*time.Millisecond
	c.Reserve = 8 << 20
	if r.IntN(5) == 0 { // the longest round trip that the manual allows
		c.Delay, c.Jitter = c.Heartbeat*2/5, c.Heartbeat/10
	}
	if r.IntN(3) == 0 {
		c.Slow = time.Duration(50+r.IntN(200)) * time.Millisecond
	}
	c.Length, c.Events = time.Duration(12+r.IntN(10))*time.Second, nil
	kinds := []Kind{Crash, Kill, Stop, Blackout, Cut, Isolate, CutInbound, Reset, Noise, SlowSync, Freeze, FailSync, FillDisk, Switchover}
	if c.Witness {
		kinds = append(kinds, NoWitness, CutWitness)
	}
	if r.IntN(6) == 0 { // during the first election
		c.Events = drawFaultBurst(r, c, kinds, time.Duration(r.IntN(3000))*time.Millisecond)
	}
	if r.IntN(2) == 0 {
		c.Events = append(c.Events, drawFaultBurst(r, c, kinds, c.Length-5*time.Second)...)
	}
	c.Events = append(c.Events, drawClockSteps(r, c)...)
	slices.SortStableFunc(c.Events, byTime)
	if r.IntN(3) == 0 {
		c.Idle = Span{c.Length - 4*time.Second, c.Length + 8*time.Second}
	}
	c.Outage = drawOutage(r, c)
	return c
}

// drawOutage leaves a fault on a minority of the nodes, and sometimes on one more.
func drawOutage(r *rand.Rand, c Config) *Outage {
	o := &Outage{Start: []Kind{"", "", "", Blackout, TornWrite, Shutdown, Shutdown}[r.IntN(7)], Lasting: map[string]Kind{}}
	voters := c.voters()
	faulty := (len(voters)-1)/2 + []int{-1, 0, 0, 0, 0, 1}[r.IntN(6)]
	for _, i := range r.Perm(len(voters))[:faulty] {
		kinds := []Kind{Crash, Stop, Isolate, CutInbound, CutOutbound, Cut}
		if o.Start != "" {
			kinds = append(kinds, NoVolume, NoVolume)
		}
		if voters[i] != witnessName {
			kinds = append(kinds, FillDisk, FillDisk, Freeze)
		}
		o.Lasting[voters[i]] = kinds[r.IntN(len(kinds))]
	}
	if o.Start != "" && r.IntN(10) == 0 {
		for i := range c.Nodes {
			o.Lasting[name(i)] = NoVolume
		}
		if c.Raft && (!c.Witness || o.Lasting[witnessName] == NoVolume) {
			o.Lasting[voters[len(voters)-1]] = Crash // empty nodes alone would start a new cluster
		}
	}
	return o
}

// voters returns the names of the data nodes and the witness.
func (c Config) voters() (names []string) {
	for i := range c.Nodes {
		names = append(names, name(i))
	}
	if c.Witness {
		names = append(names, witnessName)
	}
	return names
}

// outage is the state of a run from the start of its [Outage]. The simulation's main goroutine owns
// it.
type outage struct {
	*simulation
	rng    *rand.Rand
	faults map[string]lastingFault // by node
	// lostState has the nodes whose directory has been exchanged. They may have lost their vote, or
	// records that they acknowledged.
	lostState map[string]bool
}

// lastingFault is a fault that lasts until repair is called.
type lastingFault struct {
	kind   Kind
	repair func()
}

// runOutage judges progress three times: with the lasting faults, after a forecast event, and
// without any fault.
func (l *simulation) runOutage() {
	o := &outage{simulation: l, rng: rand.New(rand.NewPCG(l.c.Seed, 0x31)), faults: map[string]lastingFault{}, lostState: map[string]bool{}}
	o.begin()
	l.awaitEndOfFaults()
	if plan := l.c.Outage.HalfBroken; plan.Fault != "" {
		o.runHalfBroken(plan)
	} else if day := l.c.Outage.BadDay; day != nil {
		o.runBadDay(*day)
	} else if o.judgeProgress() {
		o.checkForecast()
		o.judgeProgress()
	}
	for _, node := range slices.Sorted(maps.Keys(o.faults)) {
		o.repair(node)
	}
	if o.judgeProgress() {
		o.reseedReplaced()
	}
}

func (o *outage) begin() {
	plan, voters := o.c.Outage, o.c.voters()
	o.log.logf("outage: %v", plan)
	if plan.Start == TornWrite {
		o.stallWrite()
	}
	var stopped sync.WaitGroup
	for _, node := range voters {
		switch {
		case plan.Start == TornWrite && node != witnessName && (len(plan.Lasting) == 0 || o.rng.IntN(4) > 0):
			o.host(node).tearLastWrite()
		case plan.Start == TornWrite, plan.Start == Blackout:
			o.machine(node).powerOff(o.powerLoss())
		case plan.Start == Shutdown:
			after := time.Duration(o.rng.IntN(4)*o.rng.IntN(700)) * time.Millisecond
			stopped.Go(func() {
				o.sleep(after)
				o.machine(node).shutDown()
			})
		}
	}
	stopped.Wait()
	for _, node := range slices.Sorted(maps.Keys(plan.Lasting)) {
		o.inflict(node, plan.Lasting[node])
		o.sleep(time.Duration(o.rng.IntN(2)*o.rng.IntN(3000)) * time.Millisecond)
	}
	if plan.Start == "" {
		return
	}
	for _, i := range o.rng.Perm(len(voters)) {
		o.sleep(time.Duration(o.rng.IntN(1500)) * time.Millisecond)
		o.machine(voters[i]).powerOn()
	}
}

// stallWrite returns while a write waits for its sync on every data node that can be reached.
func (o *outage) stallWrite() {
	for _, p := range o.up() {
		p.stallSyncs(2 * time.Second)
	}
	if a := o.active(); a != nil {
		o.goroutines.Go(func() { _ = o.writeOnce(a.name, "torn") }) // its outcome is unknown
	}
	o.sleep(1500 * time.Millisecond)
}

func (o *outage) powerLoss() faultfs.Policy { return faultfs.Random(o.rng.Uint64()) }

// inflict gives node a lasting fault.
func (o *outage) inflict(node string, kind Kind) {
	o.log.logf("lasting fault: %s of %s", kind, node)
	m, others := o.machine(node), slices.DeleteFunc(o.c.voters(), func(n string) bool { return n == node })
	var undo []func()
	switch kind {
	case Crash:
		m.powerOff(o.powerLoss())
		undo = append(undo, m.powerOn)
	case Stop:
		m.shutDown()
		undo = append(undo, m.powerOn)
	case NoVolume:
		o.lostState[node] = true
		own := m.exchangeDisk(faultfs.NewDisk())
		undo = append(undo, func() { o.returnVolume(node, own) })
	case FillDisk:
		undo = append(undo, o.host(node).fill(o.rng, o.c.Reserve/5))
	case Freeze:
		undo = append(undo, o.slow(o.host(node)), o.cutClients(node))
	case Cut:
		others = []string{others[o.rng.IntN(len(others))]}
	default: // only the network is affected
	}
	for _, other := range others {
		if slices.Contains([]Kind{Isolate, Freeze, Cut, CutInbound}, kind) {
			undo = append(undo, o.cut(other, node))
		}
		if slices.Contains([]Kind{Isolate, Freeze, Cut, CutOutbound}, kind) {
			undo = append(undo, o.cut(node, other))
		}
	}
	if earlier, found := o.faults[node]; found {
		undo = append(undo, earlier.repair)
	}
	o.faults[node] = lastingFault{kind: kind, repair: callAll(undo)}
}

// returnVolume restarts node with its own disk. If its empty directory has been seeded meanwhile,
// that would be the loss of a disk, which R1 covers only if the others have all writes.
func (o *outage) returnVolume(node string, own *faultfs.Disk) {
	if h := o.host(node); h != nil {
		p := h.running()
		stillEmpty := p != nil && p.status().Blank
		if !stillEmpty && (o.active() == h || o.unhealthy(false) != "") {
			return
		}
	}
	m := o.machine(node)
	m.shutDown()
	m.exchangeDisk(own)
	m.powerOn()
}

// repair ends the lasting faults of node.
func (o *outage) repair(node string) {
	o.log.logf("repair of %s", node)
	o.faults[node].repair()
	delete(o.faults, node)
}

// hasFault reports whether any node has a lasting fault of one of the kinds.
func (o *outage) hasFault(kinds ...Kind) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(o.faults)), func(f lastingFault) bool { return slices.Contains(kinds, f.kind) })
}
