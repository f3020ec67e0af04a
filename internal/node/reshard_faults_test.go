package node

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"repld/internal/reshard/protocol"
	"repld/test/support/bubble"
	"repld/test/support/seed"
)

// The steps of a cut-over, a failed attempt and an abort. Each has the points before and after.
var (
	cutOverSteps = []string{
		"coordinator/read", "coordinator/round", "coordinator/send-check", "target/check", "target/checked",
		"coordinator/send-state", "group/state", "coordinator/send-await", "target/await", "target/page",
		"coordinator/cutting", "coordinator/send-seal", "source/seal", "target/last-page", "coordinator/decide",
		"coordinator/send-open", "target/open", "coordinator/send-moved", "source/moved",
		"coordinator/send-resume", "source/resume", "target/resume", "coordinator/send-begin", "target/begin",
		"coordinator/send-attached", "source/attached",
	}
	abortSteps = []string{"coordinator/abort", "coordinator/send-end", "source/end", "target/end", "target/clear", "coordinator/aborted"}
	// whileCopying matches the steps that follow only an attempt that fails.
	whileCopying = regexp.MustCompile("resume|begin|attached")
)

// reshardFault interrupts a reshard while a node waits at a step. resume lets it continue.
type reshardFault struct {
	name   string
	lossy  bool // the groups run with sync 0 and max_loss
	inject func(r *faultyReshard, node string, resume func())
}

var reshardFaults = []reshardFault{
	{name: "kill", inject: (*faultyReshard).kill},
	{name: "kill-other", inject: (*faultyReshard).killOtherActive},
	{name: "pause", inject: (*faultyReshard).pause},
	{name: "delay", inject: (*faultyReshard).delay},
	{name: "partition", inject: (*faultyReshard).partition},
	{name: "partition-and-kill", inject: (*faultyReshard).partitionAndKillSource},
	{name: "repeat", inject: (*faultyReshard).repeatCommand},
	{name: "abort", inject: (*faultyReshard).abort},
	{name: "replay", inject: (*faultyReshard).replayMessages},
	{name: "lossy-source", lossy: true, inject: (*faultyReshard).loseSourceRecords},
	{name: "lossy-coordinator", lossy: true, inject: (*faultyReshard).loseCoordinatorRecords},
}

// decisiveCases run with every seed, because each rule depends on one of them.
var decisiveCases = []string{
	"source/seal/before:lossy-source", "coordinator/decide/before:lossy-coordinator", "coordinator/decide/before:replay",
	"coordinator/decide/after:partition-and-kill", "target/last-page/before:delay", "coordinator/decide/before:abort",
}

// R28: a reshard is interrupted at every step, while clients use both clusters. A case takes about
// a second, so the seed chooses a quarter of the points, and a fault for each. NIGHTLY runs all
// points, and RESHARD_FAULTS=all every fault at every point. -short runs one case.
func TestReshardAtEveryStep(t *testing.T) {
	start := seed.Seed(t)
	choices := rand.New(rand.NewPCG(start, 0))
	for _, step := range slices.Concat(cutOverSteps, abortSteps) {
		for _, point := range []string{step + "/before", step + "/after"} {
			chosen := choices.IntN(len(reshardFaults))
			selected := choices.IntN(4) == 0 || os.Getenv("NIGHTLY") != ""
			for i, fault := range reshardFaults {
				name := point + ":" + fault.name
				decisive := slices.Contains(decisiveCases, name)
				r := &faultyReshard{point: point, fault: fault, rand: rand.New(rand.NewPCG(start, choices.Uint64()))}
				if testing.Short() && name != decisiveCases[0] {
					continue
				}
				if decisive || selected && i == chosen || os.Getenv("RESHARD_FAULTS") == "all" {
					bubble.Run(t, strings.ReplaceAll(name, "/", "."), func(t *testing.T) {
						r.run(t, slices.Contains(abortSteps, step), decisive)
					})
				}
			}
		}
	}
}

// faultyReshard is one run of TestReshardAtEveryStep.
type faultyReshard struct {
	*reshardPair
	point string
	fault reshardFault
	rand  *rand.Rand
	load  *reshardLoad

	reached  chan stoppedNode // capacity 1
	injected bool
	commands sync.WaitGroup
	lost     func(servedCommand) bool

	mu       sync.Mutex
	armed    bool
	steps    map[string]bool   // seen since the run was armed
	messages map[string]string // the coordinator's, with their addresses
}

type stoppedNode struct {
	name   string
	resume func()
}

// run makes an attempt that times out, and then cuts over or aborts.
func (r *faultyReshard) run(t *testing.T, aborts, decisive bool) {
	r.reached, r.messages = make(chan stoppedNode, 1), map[string]string{}
	r.lost = func(servedCommand) bool { return false }
	shape := [][2]int{{1, 2}, {2, 1}, {1, 2}, {2, 1}, {1, 2}, {2, 3}}[r.rand.IntN(6)]
	if decisive {
		shape = [2]int{1, 2}
	}
	r.reshardPair = startReshard(t, shape[0], shape[1], r.tuneNode)
	r.load = newReshardLoad(r.reshardPair)
	r.load.start(r.old)
	r.load.awaitWrites(r.old)
	r.copy()
	r.load.start(r.new)

	early := whileCopying.MatchString(r.point) || !decisive && r.rand.IntN(3) == 0
	if early {
		r.arm()
	}
	r.command(protocol.ControlRequest{Do: protocol.DoCutOver, Timeout: 400 * time.Microsecond})
	if !early {
		r.arm()
	}
	serving := r.finish(aborts)
	r.commands.Wait()
	if !r.injected {
		t.Errorf("no node has reached %s", r.point)
	}
	r.load.awaitWrites(serving)
	r.load.stop()
	r.load.verify(serving, r.lost)
	r.verifyMarks(serving)
}

func (r *faultyReshard) tuneNode(name string, o *Options) {
	useDefaultHeartbeats(o) // most of the work in simulated time
	if r.fault.lossy {
		o.Sync.K, o.Failover.MaxLossRecords = 0, 1<<20
	}
	o.ReshardStep = func(point string) { r.atPoint(name, point) }
	dial := o.DialClient
	o.DialClient = func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		return &recordedConn{conn, func(message []byte) { r.record(addr, message) }}, nil
	}
}

func (r *faultyReshard) arm() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.armed, r.steps = true, map[string]bool{}
}

// atPoint runs on a goroutine of the node, and stops the first that reaches the point.
func (r *faultyReshard) atPoint(node, point string) {
	r.mu.Lock()
	stops := r.armed && point == r.point
	if r.armed {
		r.armed, r.steps[point[:strings.LastIndex(point, "/")]] = !stops, true
	}
	r.mu.Unlock()
	if point == "coordinator/cutting/before" || point == "coordinator/round/before" {
		r.load.rush()
	}
	if stops {
		resumed := make(chan struct{})
		r.reached <- stoppedNode{node, sync.OnceFunc(func() { r.load.rush(); close(resumed) })}
		select {
		case <-resumed:
		case <-r.t.Context().Done():
		}
	}
}

// launch sends a request to the present coordinator in the background.
func (r *faultyReshard) launch(req protocol.ControlRequest) <-chan protocol.Status {
	api, result := r.new[0].active().api(), make(chan protocol.Status, 1)
	r.commands.Go(func() {
		status, err := protocol.Control.Run(r.t.Context(), api, req, nil)
		if err != nil {
			r.t.Logf("%s: %v", req.Do, err)
			status.Phase = protocol.Phase("not quite " + status.Phase)
		}
		result <- status
	})
	return result
}

// command runs a request, and injects the fault if a node reaches the point meanwhile.
func (r *faultyReshard) command(req protocol.ControlRequest) protocol.Status {
	for result := r.launch(req); ; {
		select {
		case node := <-r.reached:
			r.inject(node)
		case status := <-result:
			select {
			case node := <-r.reached:
				r.inject(node)
				return protocol.Status{} // it may be out of date
			case <-time.After(5 * time.Millisecond):
				return status
			}
		}
	}
}

func (r *faultyReshard) inject(node stoppedNode) {
	r.t.Logf("%s is at %s", node.name, r.point)
	defer node.resume()
	r.injected = true
	r.fault.inject(r, node.name, node.resume)
}

// finish does what an operator would until the reshard has ended, and returns the side that serves.
func (r *faultyReshard) finish(aborts bool) []*cluster {
	for range 20 {
		switch phase := r.command(protocol.ControlRequest{Do: protocol.DoStatus}).Phase; {
		case phase == protocol.Aborted:
			return r.old
		case phase == protocol.Open && r.command(protocol.ControlRequest{Do: protocol.DoCutOver}).Phase == protocol.Open:
			return r.new
		case phase == protocol.Aborting, aborts:
			r.command(protocol.ControlRequest{Do: protocol.DoAbort})
		case phase == protocol.Copying:
			r.command(protocol.ControlRequest{Do: protocol.DoCutOver})
		default:
			time.Sleep(time.Second)
		}
	}
	r.t.Fatalf("the reshard does not end: %+v", r.command(protocol.ControlRequest{Do: protocol.DoStatus}))
	return nil
}

// verifyMarks checks that all groups agree on the outcome, and that the lists have every step.
func (r *faultyReshard) verifyMarks(serving []*cluster) {
	source, target := protocol.Moved, protocol.Open
	if serving[0] == r.old[0] {
		source, target = protocol.Ended, protocol.Ended
	}
	until(r.t, func() error {
		for _, c := range r.groups() {
			g, err := protocol.Local.Run(r.t.Context(), c.active().api(), protocol.LocalRequest{}, nil)
			if err != nil || g.Source != nil && (g.Source.Phase != source || g.Source.Reopened) || g.Target != nil && g.Target.Phase != target {
				time.Sleep(100 * time.Millisecond)
				return fmt.Errorf("%v has the marks %+v and %+v, %v", c.names, g.Source, g.Target, err)
			}
		}
		return nil
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	for step := range r.steps {
		if !slices.Contains(cutOverSteps, step) && !slices.Contains(abortSteps, step) {
			r.t.Errorf("the step %s is never interrupted", step)
		}
	}
}

// The faults.

// outage sleeps for a time that may or may not suffice for a failover and for held clients.
func (r *faultyReshard) outage() { time.Sleep(time.Duration(r.rand.Int64N(int64(4 * time.Second)))) }

// cutOff separates a node from all other nodes and from the clients.
func (p *reshardPair) cutOff(node string) {
	p.separate([]string{node}, append(p.nodeNames(), "load"))
}

// separate drops all traffic between two sets of nodes, on their peer and client ports.
func (p *reshardPair) separate(some, others []string) {
	for _, node := range some {
		p.lan.isolate(node, others...)
	}
}

func (p *reshardPair) separateClusters() {
	names := p.nodeNames()
	p.separate(names[:3*len(p.old)], names[3*len(p.old):])
}

// crash stops a node so that nobody hears of it. The function that it returns heals the network and
// starts the node again.
func (p *reshardPair) crash(node string, resume func()) (restart func()) {
	p.cutOff(node)
	resume()
	c := p.groupOf(node)
	m := c.detach(node)
	m.cancel()
	return func() {
		c.stopMember(node, m)
		p.lan.heal()
		c.start(node)
	}
}

func (r *faultyReshard) kill(node string, resume func()) {
	defer r.crash(node, resume)()
	r.outage()
}

func (r *faultyReshard) killOtherActive(node string, resume func()) {
	others := slices.DeleteFunc(r.groups(), func(c *cluster) bool { return c == r.groupOf(node) })
	r.kill(others[r.rand.IntN(len(others))].active().o.Name, resume)
}

// pause lets the node continue its step only after another has taken its role.
func (r *faultyReshard) pause(node string, _ func()) {
	r.cutOff(node)
	r.groupOf(node).waitElected(r.node(node).epoch(), node)
	r.outage()
	r.lan.heal()
}

// delay holds up the step alone, for longer than an attempt may take.
func (r *faultyReshard) delay(string, func()) { time.Sleep(2500 * time.Millisecond) }

func (r *faultyReshard) partition(_ string, resume func()) {
	r.separateClusters()
	resume()
	r.outage()
	r.lan.heal()
}

// partitionAndKillSource leaves the successor of a source alone with what its state says.
func (r *faultyReshard) partitionAndKillSource(_ string, resume func()) {
	r.separateClusters()
	r.replaceActive(r.old[r.rand.IntN(len(r.old))], resume)
}

// replaceActive crashes the active, and gives the clients time to find its successor.
func (r *faultyReshard) replaceActive(c *cluster, resume func()) {
	active := c.active()
	defer r.crash(active.o.Name, resume)()
	c.waitElected(active.epoch())
	r.load.rush()
	time.Sleep(1500 * time.Millisecond)
}

func (r *faultyReshard) repeatCommand(string, func()) {
	r.launch(protocol.ControlRequest{Do: protocol.DoCutOver})
	r.launch(protocol.ControlRequest{Do: protocol.DoStart, Plan: &r.plan})
	time.Sleep(time.Duration(r.rand.Int64N(int64(20 * time.Millisecond))))
}

func (r *faultyReshard) abort(string, func()) {
	r.launch(protocol.ControlRequest{Do: protocol.DoAbort})
	time.Sleep(time.Duration(r.rand.Int64N(int64(4 * time.Millisecond))))
}

func (r *faultyReshard) loseSourceRecords(node string, resume func()) {
	c := r.groupOf(node)
	if !slices.Contains(r.old, c) {
		c = r.old[r.rand.IntN(len(r.old))]
	}
	r.separate(c.others(c.active().o.Name), r.new[0].names) // they hear no moved either
	r.loseRecords(c, resume, r.separateClusters)
}

func (r *faultyReshard) loseCoordinatorRecords(_ string, resume func()) {
	r.loseRecords(r.new[0], resume, func() {})
}

// loseRecords lets an active go on for a moment without its standbys, one of which then takes over
// under max_loss.
func (r *faultyReshard) loseRecords(c *cluster, resume, beforeFailover func()) {
	active, from := c.active().o.Name, time.Now().Add(-time.Millisecond)
	r.separate([]string{active}, c.others(active))
	resume()
	time.Sleep(5 * time.Millisecond) // enough for the rest of a cut-over
	to := time.Now().Add(time.Millisecond)
	r.lost = func(cmd servedCommand) bool {
		return cmd.group == c && cmd.answered.After(from) && cmd.answered.Before(to)
	}
	beforeFailover()
	r.replaceActive(c, resume)
}

// recordedConn reports what is written to a connection.
type recordedConn struct {
	net.Conn
	record func([]byte)
}

// Write implements net.Conn.
func (c *recordedConn) Write(b []byte) (int, error) {
	c.record(b)
	return c.Conn.Write(b)
}

func (r *faultyReshard) record(addr string, message []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !bytes.Contains(message, []byte(`"pull"`)) {
		r.messages[string(message)] = addr
	}
}

// replayMessages delivers every earlier message of the coordinator once more.
func (r *faultyReshard) replayMessages(string, func()) {
	r.mu.Lock()
	messages := maps.Clone(r.messages)
	r.mu.Unlock()
	order := slices.Sorted(maps.Keys(messages))
	r.rand.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	for _, message := range order {
		node, _, _ := strings.Cut(messages[message], ":")
		r.dial(r.groupOf(node).active().o.Name).send(strings.TrimSuffix(message, "\r\n"))
		time.Sleep(time.Millisecond) // before another message can undo its effect
	}
	if len(order) == 0 {
		r.t.Error("no message was recorded")
	}
	r.load.rush()
	time.Sleep(10 * time.Millisecond)
}
