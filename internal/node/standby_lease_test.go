package node

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/group/standbylease/rule"
	"repld/internal/operate/admin"
	"repld/internal/operate/doctor"
	"repld/internal/operate/settings"
	"repld/internal/restore/builder"
	"repld/test/support/bubble"
)

// These tests check R32. They leave client.standby_reads on, which must make no difference.

func withStandbyLease(name string, o *Options) {
	withUsers(name, o)
	o.StandbyLease = true
	o.Sync.K = len(o.Peers)
}

// longLease outlasts the other waits of a promotion.
const longLease = 5 * time.Second

func withLongLease(_ string, o *Options) {
	useManualFailover(o, longLease)
	o.Heartbeat.Interval = 500 * time.Millisecond
	o.Heartbeat.Epochs = time.Second
	o.Sync.Policy = settings.PolicyBlock
}

// leaseCluster has the active a and the standby b, manual failover and a shared token store.
type leaseCluster struct {
	*cluster
	network         *lan
	active, standby *userClient
}

func startLeaseCluster(t *testing.T, tune func(string, *Options), more ...string) *leaseCluster {
	c := &leaseCluster{network: newLAN()}
	c.cluster = newAutoClusterOn(t, c.network, func(name string, o *Options) {
		useManualFailover(o, 500*time.Millisecond)
		withStandbyLease(name, o)
		if tune != nil {
			tune(name, o)
		}
	}, append([]string{"a", "b"}, more...)...)
	c.start()
	c.promote("a")
	c.active = c.nodes["a"].connect()
	c.standby = c.nodes["b"].connect()
	return c
}

func (m *testNode) standbyLease() admin.StandbyLeaseStatus {
	return m.group.NodeStatus().StandbyLease
}

func (m *testNode) awaitLeaseState(want rule.Reason) {
	m.t.Helper()
	until(m.t, func() error {
		if got := m.standbyLease().State; got != string(want) {
			return fmt.Errorf("the lease of %s is %q, want %q", m.o.Name, got, want)
		}
		return nil
	})
}

// expectLocal repeats a read until the node answers it itself. Each reply must begin with want.
func (m *testNode) expectLocal(c *userClient, command, want string) {
	m.t.Helper()
	until(m.t, func() error {
		before := m.standbyLease().LocalReads
		c.expect(command, want)
		if after := m.standbyLease(); after.LocalReads == before {
			return fmt.Errorf("%s was forwarded: %+v", command, after)
		}
		return nil
	})
}

func (c *leaseCluster) expectLocal(command, want string) {
	c.t.Helper()
	c.nodes["b"].expectLocal(c.standby, command, want)
}

func (c *leaseCluster) expectForwarded(command, want string) {
	c.t.Helper()
	expected := c.nodes["b"].standbyLease()
	expected.ForwardedReads += 2
	c.standby.expect(command, want)
	c.standby.expect(command, want)
	if got := c.nodes["b"].standbyLease(); got != expected {
		c.t.Errorf("%s: got %+v, want %+v", command, got, expected)
	}
}

func TestStandbySeesEachWrite(t *testing.T) { bubble.Test(t, testStandbySeesEachWrite) }
func testStandbySeesEachWrite(t *testing.T) {
	c := startLeaseCluster(t, func(_ string, o *Options) { o.Limits.Size = 64 << 20 })
	c.expectLocal("GET k", "$-1")
	const fill = `EVAL "for i=1,3000 do redis.call(%s) end" 0`
	const library = `FUNCTION LOAD REPLACE "#!lua name=l\nredis.register_function{` +
		`function_name='f',callback=function() return %d end,flags={'no-writes'}}"`
	for _, x := range [][3]string{
		{"SET k 1", "GET k", "1"},
		{"INCR k", "MGET other k", "$-1 2"},
		{"INCR k", `EVAL_RO "return redis.call('GET','k')" 0`, "3"},
		{"INCR k", `EVAL_RO "return redis.call('GET','k')" 0`, "4"},
		{"RENAME k j", "EXISTS k", ":0"},
		{fmt.Sprintf(fill, "'HSET','h',i,'old'"), "HGET h 7", "old"},
		{"HSET h 7 new", "HGET h 7", "new"},
		{fmt.Sprintf(fill, "'RPUSH','l',i"), "LINDEX l 0", "1"},
		{"LTRIM l 2900 -1", "LINDEX l 0", "2901"},
		{"SETRANGE big 2000000 x", "STRLEN big", ":2000001"},
		{"SETRANGE big 0 y", "GETRANGE big 0 0", "y"},
		{"SETRANGE big 0 z", "GET big", "z"},
		{"SWAPDB 0 1", "GET j", "$-1"},
		{"SWAPDB 0 1", "GET j", "4"},
		{"FLUSHDB", "GET j", "$-1"},
		{"SET k 1 EX 1000", "GET k", "1"},
		{"FLUSHALL", "GET k", "$-1"},
		{fmt.Sprintf(library, 1), "FCALL_RO f 0", ":1"},
		{fmt.Sprintf(library, 2), "FCALL_RO f 0", ":2"},
	} {
		c.active.do(x[0])
		c.expectLocal(x[1], x[2])
	}

	// A write holds up neither other keys, nor the reads before its key in a pipeline.
	before := c.nodes["b"].standbyLease()
	c.standby.expect("SET k own EX 1000", "+OK")
	c.standby.send("MULTI\r\nGET j\r\nEXEC\r\nGET j\r\nMULTI\r\nGET k\r\nEXEC\r\nGET j")
	for want := range strings.FieldsSeq("+OK +QUEUED $-1 $-1 +OK +QUEUED own $-1") {
		c.standby.expectNext(want)
	}
	want := fmt.Sprintf("standby_lease:valid\r\nstandby_local_reads:%d\r\nstandby_forwarded_reads:%d",
		before.LocalReads+2, before.ForwardedReads+2)
	if got := c.standby.do("INFO repld"); !strings.Contains(got, want) {
		t.Errorf("INFO lacks %q:\n%s", want, got)
	}
}

func TestStandbyForwardsOtherReads(t *testing.T) { bubble.Test(t, testStandbyForwardsOtherReads) }
func testStandbyForwardsOtherReads(t *testing.T) {
	c := startLeaseCluster(t, nil)
	c.active.expect("SET k v", "+OK")
	c.expectLocal("GET k", "v")
	c.expectForwarded("TTL k", ":-1")
	c.expectForwarded("DBSIZE", ":1")
	c.expectForwarded("SCAN 0", "0 k")
	c.expectForwarded(`EVAL_RO "return redis.pcall('TTL','k')" 0`, ":-1")

	// Scripts of EVAL_RO are only in a node's cache.
	c.expectLocal(`EVAL_RO "return 1" 0`, ":1")
	c.active.expect("EVALSHA_RO e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0", ":1")
	c.active.expect(`EVAL_RO "return 2" 0`, ":2")
	c.expectForwarded("EVALSHA_RO 7f923f79fe76194c868d7e1d0820de36700eb649 0", ":2")
	c.active.do(`SCRIPT LOAD "return 1"`)
	c.active.expect("SCRIPT FLUSH", "+OK")
	c.expectLocal("GET k", "v")
	c.expectForwarded("EVALSHA_RO e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0", "-NOSCRIPT")

	c.standby.expect("WATCH w", "+OK")
	c.active.expect("SET w 1", "+OK")
	c.standby.expect("MULTI", "+OK")
	c.standby.expect("GET k", "+QUEUED")
	c.standby.expect("EXEC", "*-1")

	c.active.expect("CONFIG SET notify-keyspace-events Em", "+OK")
	c.active.expect("SUBSCRIBE __keyevent@0__:keymiss", "subscribe")
	c.nodes["b"].awaitLeaseState(rule.ReportsMisses)
	c.expectForwarded("GET absent", "$-1")
	c.active.expectNext("message __keyevent@0__:keymiss absent")
	c.standby.expect("CONFIG SET notify-keyspace-events E", "+OK")
	c.expectLocal("GET absent", "$-1")
}

func TestLocalReadsKeepRightsAndTracking(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startLeaseCluster(t, nil)
		c.active.expect("ACL SETUSER shop on >s ~k &* +@all", "+OK")
		listener := c.nodes["b"].connect()
		id := listener.do("CLIENT ID")[1:]
		listener.expect("SUBSCRIBE __redis__:invalidate", "subscribe")
		c.standby.expect("AUTH shop s", "+OK")
		c.expectLocal("GET k", "$-1")
		c.standby.expect("GET other", "-NOPERM")
		c.standby.expect("CLIENT TRACKING ON REDIRECT "+id, "+OK")
		c.expectLocal("GET k", "$-1")
		c.active.expect("SET k v", "+OK")
		listener.expectNext("message __redis__:invalidate k")
		c.active.expect("ACL DELUSER shop", ":1")
		c.standby.expectClosed()
	})
}

// What has expired on the active is gone on the standby, also after a step of the clocks (R19).
func TestStandbyFollowsExpiry(t *testing.T) { bubble.Test(t, testStandbyFollowsExpiry) }
func testStandbyFollowsExpiry(t *testing.T) {
	c := startLeaseCluster(t, nil)
	c.expectLocal("GET k", "$-1")
	for _, x := range []struct {
		write, read string
		step        time.Duration
	}{
		{"SET k v PX 2013", "GET k", 0},
		{"HSETEX h PX 2013 FIELDS 1 f v", "HGET h f", 0},
		{"SET k v EX 600", "GET k", time.Hour},
	} {
		c.active.do(x.write)
		c.expectLocal(x.read, "v")
		if x.step != 0 {
			c.nodes["b"].group.Voter.Clocks.SetSkew(x.step)
			time.Sleep(213 * time.Millisecond) // the active's step then has a majority at once
			c.nodes["a"].group.Voter.Clocks.SetSkew(x.step)
			// Until the leases have ended, the background job ignores the step too.
			c.active.expect("SET lock v EX 30", "+OK")
			time.Sleep(250 * time.Millisecond)
			c.active.expect("MGET k lock", "v v")
		}
		for c.active.do(x.read) == "v" {
			time.Sleep(3 * time.Millisecond)
		}
		c.standby.expect(x.read, "$-1")
	}
}

// Whichever way the others go on without a standby, its lease has ended by their first write.
func TestCutOffStandbyStopsInTime(t *testing.T) {
	promote := func(c *leaseCluster, name string) string {
		_, err := c.nodes[name].promote(admin.PromoteRequest{Sync: new(0)})
		requireNoError(c.t, err)
		return name
	}
	demote := func(c *leaseCluster) {
		requireNoError(c.t, c.nodes["a"].group.Runner.Demote(c.t.Context(), "test"))
	}
	for name, x := range map[string]struct {
		onlyB bool                         // c is no member of the sync set, and lacks the setting
		goOn  func(c *leaseCluster) string // returns the active
	}{
		"smaller k": {true, func(c *leaseCluster) string { return promote(c, "a") }},
		"third node": {true, func(c *leaseCluster) string {
			demote(c)
			return promote(c, "c")
		}},
		"other member": {false, func(c *leaseCluster) string {
			c.network.isolate("a", "c")
			return promote(c, "c")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := startLeaseCluster(t, func(name string, o *Options) {
					withLongLease(name, o)
					if x.onlyB {
						o.Sync.K, o.Sync.Members = 1, []string{"a", "b"}
						o.StandbyLease = name != "c"
					}
				}, "c")
				c.nodes["b"].awaitLeaseState(admin.StandbyLeaseValid)
				c.network.isolate("b", "a", "c")
				c.nodes[x.goOn(c)].mustSet("k")
				if c.nodes["b"].standbyLease().State == admin.StandbyLeaseValid {
					t.Error("the standby still answers reads")
				}
			})
		})
	}
}

// The next promotion may consult only the nodes of the new epoch, so even its first record waits.
func TestEpochStartAwaitsLease(t *testing.T) { bubble.Test(t, testEpochStartAwaitsLease) }
func testEpochStartAwaitsLease(t *testing.T) {
	c := startLeaseCluster(t, withLongLease, "c")
	cutOff, candidate := c.nodes["b"], c.nodes["c"]
	c.network.isolate("b", "c")
	until(t, func() error { // or else the fence would wait for b
		if !candidate.group.Voter.Suspected("b") {
			return errors.New("c does not suspect b")
		}
		return nil
	})
	cutOff.awaitLeaseState(admin.StandbyLeaseValid)
	c.network.isolate("b", "a")
	requireNoError(t, c.nodes["a"].group.Runner.Demote(t.Context(), "test"))
	old := candidate.logEnd().Epoch
	promoted := make(chan error, 1)
	go func() {
		_, err := candidate.promote(admin.PromoteRequest{Sync: new(0)})
		promoted <- err
	}()
	until(t, func() error {
		if candidate.logEnd().Epoch == old {
			return fmt.Errorf("the log is still in epoch %d", old)
		}
		return nil
	})
	if cutOff.standbyLease().State == admin.StandbyLeaseValid {
		t.Error("the epoch has started while the standby still answers reads")
	}
	requireNoError(t, <-promoted)
}

// A restore may replace a closed group at once, and a standby may not see its connection close.
func TestCloseAwaitsLease(t *testing.T) { bubble.Test(t, testCloseAwaitsLease) }
func testCloseAwaitsLease(t *testing.T) {
	c := startLeaseCluster(t, withLongLease)
	c.nodes["b"].awaitLeaseState(admin.StandbyLeaseValid)
	c.network.isolate("b", "a")
	requireNoError(t, c.nodes["a"].group.Runner.Demote(t.Context(), "test"))
	began := time.Now()
	c.stop("a")
	if took := time.Since(began); took < longLease*3/4 || took > longLease {
		t.Errorf("the group closed after %s; want the rest of a lease of %s", took, longLease)
	}
}

// R6: a change of the sync set that waits for a lease fails when its epoch ends.
func TestWaitingChangeEndsWithEpoch(t *testing.T) {
	for name, promoteAgain := range map[string]bool{"demoted": false, "promoted again": true} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := startLeaseCluster(t, withLongLease)
				a, b := c.nodes["a"], c.nodes["b"]
				b.awaitLeaseState(admin.StandbyLeaseValid)
				changed := make(chan error, 1)
				go func() {
					_, err := a.promote(admin.PromoteRequest{Sync: new(0)})
					changed <- err
				}()
				synctest.Wait()
				requireNoError(t, a.group.Runner.Demote(t.Context(), "test"))
				if promoteAgain {
					c.promote("a")
				}
				if err := <-changed; fmt.Sprint(err) != failover.ErrNotActive.Error() {
					t.Errorf("the change returned %v", err)
				}
				token, err := a.group.Token.Load(t.Context())
				requireNoError(t, err)
				onA, onB := a.group.Fence.State().Sync(), b.group.Fence.State().Sync()
				if token.Sync.K != 1 || onA.K != 1 || onB.K != 1 {
					t.Errorf("want k = 1; token: %s, a: %s, b: %s", token.Sync, onA, onB)
				}
			})
		})
	}
}

// R31: a restored copy knows no lease of the history that it replaces, so it waits for one period.
// Here the restore has reached neither the active nor the standby.
func TestRestoredCopyAwaitsLease(t *testing.T) { bubble.Test(t, testRestoredCopyAwaitsLease) }
func testRestoredCopyAwaitsLease(t *testing.T) {
	archiveDir := t.TempDir()
	c := startLeaseCluster(t, func(name string, o *Options) {
		withLongLease(name, o)
		o.Archive.URL = "file://" + archiveDir
	})
	c.active.expect("SET k good", "+OK")
	target := builder.Options{
		ToLSN: c.nodes["a"].backup(t).Position.LSN, Archive: c.openArchive(t, archiveDir, ""),
		Of: "shop", Cluster: "shop", InPlace: true, Node: "r", Dir: t.TempDir(),
	}
	c.active.expect("SET k replaced", "+OK")
	_, err := builder.Run(t.Context(), target)
	requireNoError(t, err)
	c.expectLocal("GET k", "replaced")
	c.network.isolate("b", "a")
	c.expectLocal("GET k", "replaced")

	began := time.Now()
	restored := newCluster(t, 0, func(name string, o *Options) {
		withLongLease(name, o)
		o.StandbyLease = true
		o.FS = vfs.Default
		o.Dir = target.Dir
	}, target.Node)
	restored.start()
	restored.nodes[target.Node].mustSet("k")
	if took := time.Since(began); took > longLease+time.Second {
		t.Errorf("the first write took %s", took)
	}
	c.standby.expect("GET k", "-")
}

// A firewall gives the active a false proof of the standby's death, which c does not confirm.
func TestRejectedStandbyStopsInTime(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startLeaseCluster(t, func(name string, o *Options) {
			withLongLease(name, o)
			o.Sync.Policy, o.ShrinkOnDeath = settings.PolicyShrink, true
		}, "c")
		a, b := c.nodes["a"], c.nodes["b"]
		b.awaitLeaseState(admin.StandbyLeaseValid)
		c.network.reject("a", "b")
		a.mustSet("k")
		if !a.group.Voter.ProvenDead("b") {
			t.Error("the active has no proof")
		}
		if b.standbyLease().State == admin.StandbyLeaseValid {
			t.Error("the standby still answers reads")
		}
	})
}

// A surrender or a confirmed death spares the wait for a lease.
func TestStandbyLeaseAddsNoPause(t *testing.T) { bubble.Test(t, testStandbyLeaseAddsNoPause) }
func testStandbyLeaseAddsNoPause(t *testing.T) {
	c := startLeaseCluster(t, func(_ string, o *Options) {
		o.Sync.Policy = settings.PolicyShrink
		o.ShrinkOnDeath = true
	}, "c")
	quickly := func(what string, do func()) {
		began := time.Now()
		do()
		c.standby.expect("SET k v", "+OK")
		if took := time.Since(began); took > 200*time.Millisecond {
			t.Errorf("writes paused for %s after %s", took, what)
		}
	}
	c.expectLocal("GET k", "$-1")
	quickly("a switchover", func() {
		_, err := c.nodes["a"].group.Handover.Run(t.Context(), "b", "test", nil)
		requireNoError(t, err)
	})
	c.nodes["a"].expectLocal(c.active, "GET k", "v")
	quickly("the standby's exit", func() { c.stop("a") })
}

// Without a lease all reads are forwarded, doctor says why, and its remedy works.
func TestDoctorExplainsMissingLease(t *testing.T) {
	for reason, cause := range map[rule.Reason]func(name string, o *Options){
		rule.ActiveOff:       func(name string, o *Options) { o.StandbyLease = name != "a" },
		rule.NotCovered:      func(name string, o *Options) { o.StandbyLease = name != "c" },
		rule.NotRequired:     func(_ string, o *Options) { o.Sync.K = 1 },
		rule.NotLinearizable: func(_ string, o *Options) { o.Reads = settings.ReadsConfirmed },
		rule.EvictsByRecency: func(_ string, o *Options) {
			o.Limits.Size = 1 << 20
			o.Evict.Policy = "allkeys-lru"
		},
	} {
		t.Run(string(reason), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				fixed := false
				c := startLeaseCluster(t, func(name string, o *Options) {
					if !fixed {
						cause(name, o)
					}
				}, "c")
				c.nodes["b"].awaitLeaseState(reason)
				c.expectForwarded("GET k", "$-1")
				findings := doctor.Diagnose(c.nodes["a"].group.ClusterStatus(t.Context(), false), nil)
				if !slices.ContainsFunc(findings, func(f admin.Finding) bool {
					return f.Node == "b" && f.Subject == "standby-lease" && f.Fix != ""
				}) {
					t.Errorf("doctor finds only %v", findings)
				}
				fixed = true
				for _, name := range []string{"c", "b", "a"} {
					c.stop(name)
				}
				c.start()
				c.promote("a")
				c.nodes["b"].awaitLeaseState(admin.StandbyLeaseValid)
			})
		})
	}
}

func TestDifferingCopyAnswersNoReads(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startLeaseCluster(t, nil)
		c.expectLocal("GET k", "$-1")
		requireNoError(t, c.nodes["b"].group.State.SetWrong(true))
		c.expectForwarded("GET k", "$-1")
	})
}

// R28: the seal of a reshard ends local reads, even on a standby that does not apply it.
func TestSealEndsLocalReads(t *testing.T) { bubble.Test(t, testSealEndsLocalReads) }
func testSealEndsLocalReads(t *testing.T) {
	stall := stallAt(t, "coordinator/decide/before")
	p := startReshard(t, 0, 0, stall.tune, func(_ string, o *Options) {
		o.StandbyLease = true
		o.Sync.K = len(o.Peers)
	})
	old := p.old[0]
	standby := old.nodes[old.others(old.active().o.Name)[0]]
	client := standby.connect()
	client.expect("SET k 1", "+OK")
	p.copy()
	standby.expectLocal(client, "GET k", "1")
	standby.group.Store.Applier.SetPaused(true)
	p.cutOverUntil(stall)
	client.expect("GET k", "-TRYAGAIN this group is sealed")
	standby.awaitLeaseState(rule.Closed)
	stall.end()
}
