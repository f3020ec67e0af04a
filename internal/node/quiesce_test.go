package node

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"repld/failover"
	"repld/internal/group"
	"repld/internal/group/heartbeat"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/internal/operate/settings"
	"repld/test/support/bubble"
	"repld/test/support/testenv"
)

// These tests run in simulated time, so a sleep is instant and reaches an exact point of the
// quiesced period.

// quiesceAfter is shorter than the default, to keep the tests short.
const quiesceAfter = time.Second

// idleGroup is one of the groups on the machines a, b and w. It has its own network and the default
// timeouts.
type idleGroup struct {
	*cluster
	*lan
	w       *Witness
	address *resource
	written *atomic.Int64 // messages written on dialed connections
}

type countingConn struct {
	net.Conn
	writes *atomic.Int64
}

func (c countingConn) Write(b []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(b)
}

// startIdleGroups starts n groups that are active on a. The second one has a virtual IP.
func startIdleGroups(t *testing.T, n int, tune func(name string, o *Options)) (all []idleGroup) {
	began := time.Now().Add(-time.Hour)
	turns := map[string]*heartbeat.RoundRobin{"a": {}, "b": {}, "w": {}}
	for i := range n {
		g := idleGroup{lan: newLAN(), address: &resource{has: map[string]bool{}}, written: new(atomic.Int64)}
		g.cluster = newWitnessCluster(t, 1, func(name string, o *Options) {
			dial := g.dialer(name)
			o.Listen, o.Dial = g.listen(name), func(ctx context.Context, to string) (net.Conn, error) {
				c, err := dial(ctx, to)
				return countingConn{c, g.written}, err
			}
			useDefaultHeartbeats(o)
			o.Raft.Election, o.Heartbeat.Doze = 0, quiesceAfter
			o.Clock = func() failover.Mono { return failover.Mono(time.Since(began)) }
			useElections(o, o.Failover.Startup)
			o.Failover.StepDown = time.Second
			if o.Sync.Policy, o.Forward = settings.PolicyShrink, true; i == 1 {
				// This group renews its lease every second.
				o.Resource = nodeResource{g.address, name}
			}
			o.AdvertisedAddr, o.Sentinel.Announce = name+":6379", name+":26379"
			if tune != nil {
				tune(name, o)
			}
			o.Complete()
			o.EnableQuiescing(turns[name])
		}, "a", "b")
		g.start("a", "b")
		g.w, _ = g.witness(g.disks["w"])
		all = append(all, g)
	}
	for _, g := range all {
		if g.waitElected(0) == "b" {
			g.waitSettled("b")
			_, err := g.nodes["b"].switchover(admin.SwitchoverRequest{To: "a"})
			requireNoError(t, err)
		}
		g.waitSettled("a")
	}
	return all
}

func (g idleGroup) quiesced() bool {
	return g.nodes["a"].o.Quiescence().Quiesced() && g.nodes["b"].o.Quiescence().Quiesced() && g.w.o.Quiescence().Quiesced()
}

// waitQuiesced waits until all groups are quiesced and their leases have expired.
func waitQuiesced(t *testing.T, all ...idleGroup) {
	t.Helper()
	for range 2 {
		until(t, func() error {
			for i, g := range all {
				if !g.quiesced() {
					return fmt.Errorf("group %d does not doze: %s", i, g.cluster)
				}
			}
			return nil
		})
		time.Sleep(time.Second / 2)
	}
}

// waitLeaseExpired waits until the group is quiesced and has no lease.
func (g idleGroup) waitLeaseExpired(t *testing.T, active string) {
	t.Helper()
	until(t, func() error {
		bubble.Settle() // a heartbeat that is in flight would renew the lease
		if !g.quiesced() || g.nodes[active].group.Lease.Live() {
			return fmt.Errorf("dozes: %t, with a lease", g.quiesced())
		}
		return nil
	})
}

// sentinelMaster returns the active that node would report to a Sentinel client, or "".
func (g idleGroup) sentinelMaster(node string) string {
	view := sentinelView{g.w.roster, &g.w.o}
	if m := g.nodes[node]; m != nil {
		view = sentinelView{m.group.Roles, &m.o}
	}
	if p := view.Topology(); p.HasQuorum && p.Writable {
		return p.Active.Node
	}
	return ""
}

// Idle groups send less than a quarter of their usual messages and stay quiesced. Status queries
// and waiting subscribers see no fault and do not wake them.
func TestQuiescingReducesTraffic(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testQuiescingReducesTraffic)
}
func testQuiescingReducesTraffic(t *testing.T) {
	all := startIdleGroups(t, heartbeat.QuiescedIntervals, nil)
	g := all[0]
	a, b := g.nodes["a"], g.nodes["b"]
	listener, waiter := rawClient{b.serve(t)(), t}, rawClient{a.serve(t)(), t}
	listener.send("SUBSCRIBE n\r\n")
	listener.expect("*3\r\n$9\r\nsubscribe\r\n$1\r\nn\r\n:1\r\n")
	waiter.send("BLPOP jobs 0\r\n")
	awake := -g.written.Load()
	for range 2 {
		a.o.Quiescence().Wake()
		time.Sleep(time.Second / 2)
	}
	awake += g.written.Load()

	waitQuiesced(t, all...)
	journal := func() int {
		ofA, _ := a.events.Since(0, 0)
		ofB, _ := b.events.Since(0, 0)
		ofW, _ := g.w.events.Since(0, 0)
		return len(ofA) + len(ofB) + len(ofW)
	}
	const seconds = 70 // long enough for every periodic task to run
	events, dozing := journal(), -g.written.Load()
	for range seconds * 10 {
		time.Sleep(time.Second / 10)
		if got := fmt.Sprintln(g.quiesced(), g.sentinelMaster("a"), g.sentinelMaster("b"), g.sentinelMaster("w"), all[1].quiesced(), all[1].address.holders()); got != "true a a a true map[a:true]\n" {
			t.Fatalf("dozes, whom a, b and w name; of the second group: dozes, who has the address: %s", got)
		}
	}
	if dozing += g.written.Load(); dozing/seconds > awake/4 {
		t.Errorf("%d messages a second, awake %d", dozing/seconds, awake)
	}
	t.Logf("%d messages a second, awake %d", dozing/seconds, awake)
	if n := journal() - events; n > 0 {
		t.Errorf("%d events", n)
	}
	g.waitLeaseExpired(t, "a")
	if st := b.Status(t.Context(), false); len(st.Alarms) > 0 || st.Nodes[0].Failover.Lease != "dozing" || !g.quiesced() {
		t.Errorf("status: alarms %v, lease %q, dozes %t", st.Alarms, st.Nodes[0].Failover.Lease, g.quiesced())
	}

	a.client(t).ask("PUBLISH n 1", ":1")
	listener.send("") // for a new deadline
	listener.expect(message("1"))
	a.client(t).ask("RPUSH jobs 1", ":1")
	waiter.send("")
	waiter.expect("*2\r\n$4\r\njobs\r\n$1\r\n1\r\n")
}

// A group that is quiesced, or about to be, answers any command within a few round trips and wakes
// no other group.
func TestCommandWakesQuiescedGroup(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testCommandWakesQuiescedGroup)
}
func testCommandWakesQuiescedGroup(t *testing.T) {
	all := startIdleGroups(t, 6, nil)
	g := all[0]
	a, b := g.nodes["a"], g.nodes["b"]
	direct, forwarded := a.client(t), b.client(t)
	direct.ask("SET k 1", "+OK")
	waitQuiesced(t, all...)
	quick := func(what string, ask func()) {
		t.Helper()
		began := time.Now()
		if ask(); time.Since(began) > 10*time.Millisecond {
			t.Errorf("%s took %s", what, time.Since(began))
		}
		if !a.group.Lease.Live() || a.o.Quiescence().Quiesced() || !all[1].quiesced() {
			t.Errorf("after %s: lease %t, dozes %t, another group dozes %t", what, a.group.Lease.Live(), a.o.Quiescence().Quiesced(), all[1].quiesced())
		}
	}
	for what, ask := range map[string]func(){
		"a read":            func() { direct.ask("EXISTS k", ":1") },
		"a write":           func() { direct.ask("SET k 2", "+OK") },
		"a forwarded write": func() { forwarded.ask("SET k 3", "+OK") },
	} {
		g.waitLeaseExpired(t, "a")
		quick(what, ask)
	}
	g.waitLeaseExpired(t, "a")
	if a.group.RenewLease(); !a.group.Lease.Live() || !g.quiesced() {
		t.Errorf("after a Sentinel question: lease %t, dozes %t", a.group.Lease.Live(), g.quiesced())
	}
	for after := quiesceAfter - 10*time.Millisecond; after < quiesceAfter+150*time.Millisecond; after += 20 * time.Millisecond {
		quick("a read around the beginning of a doze", func() { direct.ask("EXISTS k", ":1") })
		time.Sleep(after)
	}

	// A key expires on time.
	direct.ask("SET k 4 PX 3450", "+OK")
	due := time.Now().Add(3450 * time.Millisecond)
	waitQuiesced(t, g)
	time.Sleep(time.Until(due) + 150*time.Millisecond)
	if n := group.NewBackend(a.group).Details().ExpiredKeys; n != 1 {
		t.Errorf("%d keys were removed", n)
	}
}

// When the active's machine stops responding, quiesced groups fail over as fast as an awake one,
// whichever group was next in the heartbeat rotation. The old active serves no stale reads, and
// releases its virtual IP and its role (R14).
//
// Faults: W1 (the active of quiesced groups is isolated silently)
func TestQuiescedGroupsFailOver(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testQuiescedGroupsFailOver)
}
func testQuiescedGroupsFailOver(t *testing.T) {
	all := startIdleGroups(t, heartbeat.QuiescedIntervals+1, nil)
	old, next := "a", "b"
	for _, phase := range []time.Duration{0, 330 * time.Millisecond, 670 * time.Millisecond} {
		awake := all[0]
		for _, g := range all {
			g.nodes[old].mustSet("k")
		}
		waitQuiesced(t, all...)
		time.Sleep(phase)
		awake.nodes[old].mustSet("k")
		time.Sleep(150 * time.Millisecond)
		for _, g := range all {
			g.isolate(old, next, "w")
		}
		cut := time.Now()
		took := map[int]time.Duration{}
		until(t, func() error {
			for i, g := range all {
				if _, seen := took[i]; !seen && g.nodes[next].active() {
					took[i] = time.Since(cut)
					if g.sentinelMaster(old) != "" || g.nodes[old].group.Lease.Live() {
						t.Errorf("group %d: %s is active, and %s names %q, with a lease: %t", i, next, old, g.sentinelMaster(old), g.nodes[old].group.Lease.Live())
					}
				}
			}
			if len(took) < len(all) {
				return fmt.Errorf("only these have failed over: %v", took)
			}
			return nil
		})
		t.Log(took)
		for i, d := range took {
			if (d - took[0]).Abs() > 120*time.Millisecond {
				t.Errorf("group %d took %s, one that is awake %s", i, d, took[0])
			}
		}
		time.Sleep(time.Until(cut.Add(1700 * time.Millisecond)))
		for i, g := range all {
			if got := g.address.holders(); i == 1 && got != fmt.Sprintf("map[%s:true]", next) || g.nodes[old].active() || g.sentinelMaster("w") != next {
				t.Errorf("group %d: the address is at %s, w names %q: %s", i, got, g.sentinelMaster("w"), g.cluster)
			}
			g.heal()
		}
		for _, g := range all {
			g.waitSettled(next)
		}
		old, next = next, old
	}
}

// If only one group's connections fail, it notices at its next slot in the heartbeat rotation.
// Until then its active serves no reads, and the other groups keep their epochs. A quiesced witness
// does not support a standby that alone has lost contact with the active (R14).
func TestOneQuiescedGroupPartitioned(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testOneQuiescedGroupPartitioned)
}
func testOneQuiescedGroupPartitioned(t *testing.T) {
	all := startIdleGroups(t, heartbeat.QuiescedIntervals, nil)
	waitQuiesced(t, all...)
	cut, oneWayCut, asked := all[1], all[0], all[2]
	var epochs []uint64
	for _, g := range all {
		epochs = append(epochs, g.nodes["a"].epoch())
	}
	cut.isolate("a", "b", "w")
	began := time.Now()
	if cut.waitElected(0, "a"); time.Since(began) > 2*time.Second {
		t.Errorf("it took %s", time.Since(began))
	}
	cut.heal()
	waitQuiesced(t, all...)

	asked.waitLeaseExpired(t, "a")
	asked.isolate("a", "b", "w")
	// The group's own heartbeat may have been due at the instant of the partition.
	time.Sleep(time.Duration(asked.nodes["a"].group.Lease.ExpiresAt() - asked.nodes["a"].o.Clock()))
	if _, err := asked.nodes["a"].view("k"); err == nil {
		t.Error("a read was answered by the word of other groups")
	}
	asked.heal()
	waitQuiesced(t, all...)

	asked.waitLeaseExpired(t, asked.waitElected(0))
	active := asked.waitElected(0)
	asked.isolate(active, asked.others(active)...)
	if asked.nodes[active].group.RenewLease(); asked.sentinelMaster(active) != "" {
		t.Error("an active named itself by the word of other groups")
	}
	asked.heal()

	oneWayCut.drop("a", "b")
	until(t, func() error {
		if n := oneWayCut.nodes["b"].group.Voter.VoteRounds(); n < 3 {
			return fmt.Errorf("b asked %d times", n)
		}
		return nil
	})
	oneWayCut.heal()
	waitQuiesced(t, all...)
	for i, g := range all {
		if i != 1 && i != 2 && g.nodes["a"].epoch() != epochs[i] {
			t.Errorf("group %d: %s", i, g.cluster)
		}
	}
}

// A group does not quiesce if one of its nodes does not, if its allowed data loss is measured from
// the last heartbeat, or if its timeouts leave no time to wake.
func TestQuiescePreconditions(t *testing.T) {
	testenv.Long(t)
	for name, tune := range map[string]func(o *Options){
		"told not to":     func(o *Options) { o.Heartbeat.Doze = 0 },
		"max_loss_time":   func(o *Options) { o.Failover.MaxLossTime = time.Second },
		"short memory":    func(o *Options) { o.Heartbeat.Epochs = 20 * time.Millisecond },
		"short suspicion": func(o *Options) { o.Heartbeat.Suspect, o.Failover.Lease = 400*time.Millisecond, 400*time.Millisecond },
	} {
		bubble.Run(t, name, func(t *testing.T) {
			g := startIdleGroups(t, 1, func(node string, o *Options) {
				if node == "b" {
					tune(o)
				}
			})[0]
			time.Sleep(3 * quiesceAfter)
			if a := g.nodes["a"].o.Quiescence(); !a.Idle() || a.Quiesced() || g.w.o.Quiescence().Quiesced() || g.nodes["b"].o.Quiescence().Idle() {
				t.Errorf("a is willing: %t, dozes: %t", a.Idle(), a.Quiesced())
			}
		})
	}
}

// A quiesced group raises and clears the failover readiness alarm as promptly as an awake one.
func TestQuiescedGroupRaisesAlarms(t *testing.T) { bubble.Test(t, testQuiescedGroupRaisesAlarms) }
func testQuiescedGroupRaisesAlarms(t *testing.T) {
	g := startIdleGroups(t, 1, nil)[0]
	for _, held := range []bool{true, false} {
		waitQuiesced(t, g)
		if _, err := admin.HoldReplay.Run(t.Context(), g.nodes["b"].group.API(), admin.HoldReplayRequest{Release: !held}, nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(15 * time.Second) // one check, plus the alarm's minimum duration
		alarm, stuck := g.nodes["a"].alarms.HasClusterWide("no-take-over"), sentinelView{g.w.roster, &g.w.o}.Topology().FailoverBlocker
		if alarm != held || (stuck != "") != held {
			t.Errorf("b is held: %t; alarm %t, the witness says %q", held, alarm, stuck)
		}
	}
}

// The groups of a machine open at other times than those of its peers. Neither that nor their
// quiescing is a suspicion.
func TestIdleGroupsSuspectNobody(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testIdleGroupsSuspectNobody)
}
func testIdleGroupsSuspectNobody(t *testing.T) {
	all := startIdleGroups(t, 3, func(name string, o *Options) {
		if listen := o.Listen; name == "b" {
			o.Listen = func() (net.Listener, error) {
				time.Sleep(time.Second)
				return listen()
			}
		}
	})
	waitQuiesced(t, all...)
	for i, g := range all {
		for _, node := range g.nodes {
			journal, _ := node.events.Since(0, 0)
			for _, e := range journal {
				if e.Kind == events.Suspicion {
					t.Errorf("group %d: %s %v", i, e.Msg, e.Attrs)
				}
			}
		}
	}
}
