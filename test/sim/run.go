package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/faultfs"
	"repld/test/support/respclient"
	"repld/test/support/testenv"
	"repld/test/torture/history"
)

// clients is the name of all clients in the network.
const clients = "clients"

// healthyWithin is how long the cluster may take after the last fault to become healthy with an
// operator's help (R12, R15), not counting a lagged node's delay.
const healthyWithin = 100 * time.Second

// Stats counts what happened in one or more runs.
type Stats struct {
	Runs          int
	Time          time.Duration // simulated
	Faults        int
	Kinds         map[Kind]int
	MaxConcurrent int           // most kinds of faults active at once
	OverlapTime   time.Duration // time with at least three kinds of faults active
	Starts        int
	Exits         int // processes that exited because of an injected fault
	Promotions    int
	Refused       int
	Switchovers   int
	Written       int
	Acked         int
	Unknown       int
	Denied        int
	Waited        int
	Read          int
	Jobs          int // jobs completed
	Unseen        int // jobs popped whose reply was lost
	Diverged      int // records truncated and quarantined
	Served        int // jobs given to a worker in a quarantined record
	Unpacked      int // packed collections that became rows in such a record
	Swept         int // collections swept in a later epoch than they were deleted in
	Committed     int
	Epochs        int
	Replaced      int // disks replaced because the node did not start
	Clones        int // clones detected and rejected
	Skewed        int // runs in which a node reported clock skew
	Reconfigured  int // nodes restarted with new settings
	Consented     int // epochs started with data loss allowed by an operator or max_loss
	Left          int // nodes removed
	Paused        int // maintenance pauses
	Stuck         int // promotions that had to allow data loss although nothing was lost
	Discarded     int // committed writes discarded by a promotion and quarantined
	Dozed         int // nodes that dozed while clients were idle
	// Scripts that were answered although the receipt before them was lost.
	Recovered int
	Healed    time.Duration // longest time from the last fault to health

	Torn          int           // starts with a log whose last write is in doubt
	Resumed       int           // times that writes resumed in an outage
	Remedied      int           // remedies executed
	Forecasts     int           // forecasts compared with the event
	LongestOutage time.Duration // longest time until writes resumed without a further remedy

	Service Service // on a bad day
}

// Result is the outcome of a run.
type Result struct {
	Config Config
	Err    error
	Log    string // the last lines of all nodes
	Stats  Stats
}

// Report describes a failure: the error, configuration, replay command, events and log.
func (r Result) Report() string {
	replay := testenv.Replay("TestSeed", fmt.Sprint("REPLD_SEED=", r.Config.Seed), "REPLD_TIMES=20")
	if r.Config.Outage != nil {
		replay = "REPLD_OUTAGE=1 " + replay
	}
	return fmt.Sprintf("%v\n%v\nreplay (runs of a seed differ with the scheduler): %s\nevents:\n%s\nlast lines:\n%s",
		r.Err, r.Config, replay, formatEvents(r.Config.Events), r.Log)
}

// simulation is one run of a cluster inside a synctest bubble.
type simulation struct {
	c          Config
	began      time.Time
	net        *network
	tokens     *tokens
	facts      *facts
	log        *journal
	hosts      []*host
	witness    *witness // nil: there is none
	goroutines sync.WaitGroup
	end        chan struct{} // closed at shutdown

	elements      history.Elements // elements written by collection clients
	workers       []*history.Worker
	pipeliners    []*pipeliner
	pinnedClients sync.WaitGroup // clients that stay with an active that was cut off

	stoppedCleanly atomic.Bool // some data node has been stopped on purpose

	mu            sync.Mutex
	faultsStopped bool
	joining       int // node additions in progress
	stats         Stats
	activeFaults  map[Kind]int // number of active faults by kind
	since         time.Time    // when activeFaults last changed
}

// Run runs one simulation. It must be called in a synctest bubble.
func Run(c Config, verbose func(string)) Result {
	l := &simulation{
		c: c, began: time.Now(), net: newNetwork(c), tokens: &tokens{cut: map[string]int{}}, facts: newFacts(), end: make(chan struct{}),
		activeFaults: map[Kind]int{}, since: time.Now(),
	}
	l.log = &journal{sim: l, verbose: verbose}
	l.stats.Kinds = map[Kind]int{}
	for i := range c.Nodes {
		l.hosts = append(l.hosts, &host{l: l, id: i, name: name(i), disk: faultfs.NewDisk(), capacity: diskBytes, rng: rand.New(rand.NewPCG(c.Seed, uint64(i)))})
	}
	for _, h := range l.hosts {
		l.goroutines.Go(h.start)
	}
	if c.Witness {
		l.witness = &witness{l: l, disk: faultfs.NewDisk(), rng: rand.New(rand.NewPCG(c.Seed, 0x317))}
		l.goroutines.Go(l.witness.start)
	}
	if c.Nodes > 1 && c.Outage == nil {
		l.goroutines.Go(l.bootstrap)
	}
	var writers sync.WaitGroup
	for i := range c.Writers {
		w := &writer{l: l, id: i, rng: rand.New(rand.NewPCG(c.Seed, uint64(100+i)))}
		writers.Go(w.run)
	}
	if !c.isBadDay() { // it has its own client
		writers.Go(l.startCollectionClients())
	}
	if c.Pipelines {
		for i, h := range l.hosts {
			p := &pipeliner{l: l, node: h.name, rng: rand.New(rand.NewPCG(c.Seed, uint64(400+i)))}
			l.pipeliners = append(l.pipeliners, p)
			writers.Go(p.run)
		}
	}
	patience := time.Duration(1+c.Seed%4) * time.Second
	if c.Auto {
		patience = 20 * time.Second // longer than an election takes
	}
	watcher := &operator{l: l, gracePeriod: patience}
	l.goroutines.Go(watcher.run)
	if c.Outage != nil && !c.isBadDay() {
		writers.Go(l.contendForLock)
	}
	l.runFaultPhase()
	if c.Outage != nil {
		l.runOutage()
	}
	l.heal(&writers)
	close(l.end)
	writers.Wait()
	for _, h := range l.hosts {
		h.keepDown(true)
		if err := h.stop(); err != nil {
			l.facts.fail("R12", "%s does not stop cleanly: %v", h.name, err)
		}
	}
	if l.witness != nil {
		l.witness.shutDown()
	}
	l.goroutines.Wait()
	time.Sleep(shutdownGrace) // background shutdowns must finish before Run returns
	return l.result()
}

// shutdownGrace is how long a process that exited because of a stalled disk may keep closing in the
// background.
const shutdownGrace = 2 * time.Minute

func (l *simulation) result() Result {
	s := l.stats
	s.Runs, s.Time = 1, time.Since(l.began)-shutdownGrace
	l.facts.mu.Lock()
	s.Committed, s.Epochs, s.Swept, s.Consented = len(l.facts.writes), len(l.facts.served), l.facts.swept, l.facts.consents
	l.facts.mu.Unlock()
	r := Result{Config: l.c, Err: l.facts.err(), Stats: s}
	if r.Err != nil {
		r.Log = l.log.last(400)
	}
	return r
}

// runFaultPhase injects the configured events.
func (l *simulation) runFaultPhase() {
	rng := rand.New(rand.NewPCG(l.c.Seed, 0xfa))
	for _, e := range l.c.Events {
		l.sleep(time.Until(l.began.Add(e.At)))
		if l.facts.err() != nil {
			return
		}
		l.log.logf("event: %v", e)
		l.inject(e, rng)
	}
	l.sleep(time.Until(l.began.Add(l.c.Length)))
}

// awaitEndOfFaults waits until the faults of all events have ended.
func (l *simulation) awaitEndOfFaults() {
	for l.activeFaultKinds() > 0 && l.facts.err() == nil {
		l.sleep(100 * time.Millisecond)
	}
}

// heal runs the second phase, without faults. The cluster must become healthy in time and accept a
// write, and all replicas must match.
func (l *simulation) heal(writers *sync.WaitGroup) {
	l.awaitEndOfFaults()
	l.mu.Lock()
	l.faultsStopped = true
	l.mu.Unlock()
	l.log.logf("calm")
	l.resume()
	writers.Wait()
	for bad := 0; l.awaitRecovery() && !l.compare(bad < 3); bad++ {
	}
	l.checkSkewAlarm()
	l.checkCollections()
	l.checkPipelines()
	l.countDiverged()
	l.checkDiverged()
}

// awaitRecovery waits until the cluster is healthy and has taken a write, and reports whether that
// was within the bound.
func (l *simulation) awaitRecovery() bool {
	began := time.Now()
	why := "not looked at"
	for why != "" && time.Since(began) < healthyWithin+2*l.c.Lag && l.facts.err() == nil {
		l.sleep(100 * time.Millisecond)
		l.startAll()
		if why = l.unhealthy(true); why == "" {
			why = l.finalWrite()
		}
	}
	if l.facts.err() != nil {
		return false
	}
	took := time.Since(began)
	l.count(func(s *Stats) { s.Healed = max(s.Healed, took) })
	if why != "" {
		l.facts.fail("R12", "%v after the last fault the cluster is not healthy: %s", took, why)
	}
	return why == ""
}

// finalWrite writes once to the healthy cluster and waits until all have it.
func (l *simulation) finalWrite() string {
	a := l.active()
	if a == nil {
		return "no node is active"
	}
	if err := l.writeOnce(a.name, "final"); err != nil {
		return fmt.Sprintf("the last write: %v", err)
	}
	for range 100 + int(l.c.Lag/(100*time.Millisecond)) {
		if l.unhealthy(true) == "" {
			return ""
		}
		l.sleep(100 * time.Millisecond)
	}
	return "after the last write: " + l.unhealthy(true)
}

// writeOnce sets key on node, over a new connection.
func (l *simulation) writeOnce(node, key string) error {
	c, err := l.dial(node)
	if err != nil {
		return err
	}
	defer c.Close()
	value := fmt.Sprintf("%s#%v", key, time.Since(l.began))
	if _, err := c.Do("SET", key, value); err != nil {
		return err
	}
	l.facts.acked(node, value)
	return nil
}

// compare checks that all replicas match the committed history (R1, R7), by reading every key and
// comparing digests. If again is set and a failure may be due to an injected bit flip, it returns
// false so that the caller can retry after the node has recovered.
func (l *simulation) compare(again bool) bool {
	want, exact := l.facts.state()
	var keys []string
	for i := range l.c.Writers {
		for j := range keysPerWriter {
			keys = append(keys, fmt.Sprintf("w%d:%d", i, j))
		}
	}
	a := l.active()
	if a == nil || a.running() == nil {
		return true
	}
	c, err := l.dial(a.name)
	if err != nil {
		l.facts.fail("R12", "%s is not to be read: %v", a.name, err)
		return true
	}
	defer c.Close()
	got, err := c.Do(append([]string{"MGET"}, keys...)...)
	if again && err != nil && l.anyCorrupted() {
		return false
	}
	if err != nil || len(got) != len(keys) {
		l.facts.fail("R12", "%s is not to be read: %d values, %v", a.name, len(got), err)
		return true
	}
	for i, k := range keys {
		if exact && got[i] != want[k] {
			l.facts.fail("R1", "%s has %.30q for %s, the committed history makes it %.30q", a.name, got[i], k, want[k])
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute+2*l.c.Lag)
	defer cancel()
	e, err := a.running().post(ctx, admin.Verify.Path, admin.VerifyRequest{})
	if agree := err == nil && e.Verify != nil && e.Verify.OK; !agree {
		if again && l.anyCorrupted() {
			return false
		}
		l.facts.fail("R7", "the copies differ: %v, %+v", err, e.Verify)
	}
	return true
}

// dial connects a client to a node.
func (l *simulation) dial(node string) (*respclient.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	e := l.net.Attach(clients)
	c, err := e.Dial(ctx, node+"/service")
	if err != nil {
		return nil, err
	}
	return respclient.New(c, replyTimeout), nil
}

// mayHave returns how many nodes besides the active can have a committed write on disk: those whose
// log includes it, and those that cannot be checked.
func (l *simulation) mayHave(value string) int {
	l.facts.mu.Lock()
	at, ok := l.facts.lookup(value)
	l.facts.mu.Unlock()
	n := -1
	for _, h := range l.hosts {
		p := h.running()
		h.mu.Lock()
		lost := h.corrupted || h.incarnation > 0
		h.mu.Unlock()
		if !ok || lost || p == nil || int(p.status().Durable.LSN) > at {
			n++
		}
	}
	return n
}

// faultPhaseOver reports whether the phase with faults is over.
func (l *simulation) faultPhaseOver() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.faultsStopped
}

// stopping reports whether the simulation is shutting down.
func (l *simulation) stopping() bool {
	select {
	case <-l.end:
		return true
	default:
		return false
	}
}

// sleep waits for d or until shutdown.
func (l *simulation) sleep(d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-l.end:
	}
}

// after calls fn after d or at shutdown, whichever comes first.
func (l *simulation) after(d time.Duration, fn func()) {
	l.goroutines.Go(func() {
		l.sleep(d)
		fn()
	})
}

func (l *simulation) count(fn func(*Stats)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	fn(&l.stats)
}

// beginFault counts a fault as active until done is called.
func (l *simulation) beginFault(k Kind) (done func()) {
	if !k.fault() {
		return func() {}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stats.Faults++
	l.stats.Kinds[k]++
	l.changeLocked(k, 1)
	l.stats.MaxConcurrent = max(l.stats.MaxConcurrent, len(l.activeFaults))
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.changeLocked(k, -1)
	}
}

func (l *simulation) changeLocked(k Kind, by int) {
	if len(l.activeFaults) >= 3 {
		l.stats.OverlapTime += time.Since(l.since)
	}
	l.since = time.Now()
	if l.activeFaults[k] += by; l.activeFaults[k] == 0 {
		delete(l.activeFaults, k)
	}
}

// activeFaultKinds returns how many kinds of faults are active.
func (l *simulation) activeFaultKinds() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.activeFaults)
}

// journal keeps the most recent log lines of all nodes and of the simulator.
type journal struct {
	lines
	sim     *simulation
	verbose func(string)
}

func (j *journal) Write(b []byte) (int, error) {
	if j.verbose != nil {
		j.verbose(strings.TrimSuffix(string(b), "\n"))
	}
	return j.lines.Write(b)
}

func (j *journal) logf(format string, args ...any) {
	// Never fails.
	_, _ = fmt.Fprintf(j, "%s %s\n", time.Now().Format("15:04:05.000000"), fmt.Sprintf(format, args...))
}
