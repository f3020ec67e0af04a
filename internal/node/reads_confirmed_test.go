package node

import (
	"bufio"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"repld/failover"
	"repld/internal/group"
	"repld/internal/group/clocks"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/test/support/bubble"
)

// evalLength writes a record only in its first call, which stores the script.
const evalLength = `EVAL "return redis.call('llen', 'list')" 0`

// deposeWithStoppedClock starts a cluster in which k is "older", stops the lease clock of its
// active and isolates that. It returns that node once another has set k to "newer", and has
// filled list and stream.
func deposeWithStoppedClock(t *testing.T, tune func(*Options)) (deposed *testNode, heal func()) {
	still, boot := map[string]*atomic.Int64{"a": {}, "b": {}, "c": {}}, clocks.NewBoot()
	c, f := newAutoCluster(t, func(name string, o *Options) {
		o.Limits.CommitTimeout = time.Second
		o.Clock = func() failover.Mono {
			if at := still[name].Load(); at != 0 {
				return failover.Mono(at)
			}
			return boot.Now()
		}
		tune(o)
	})
	c.start()
	old := c.waitElected(0)
	c.waitSettled(old)
	epoch := c.nodes[old].epoch()
	client := c.nodes[old].serve(t)()
	expectReply(t, client, "SET k older", "+OK")
	expectReply(t, client, evalLength, ":0")
	c.waitSettled(old)
	still[old].Store(int64(boot.Now()))
	f.isolate(old, c.others(old)...)
	next := c.waitElected(epoch, old)
	writer := c.nodes[next].serve(t)()
	expectReply(t, writer, "SET k newer", "+OK")
	expectReply(t, writer, "RPUSH list x", ":1")
	expectReply(t, writer, "XADD stream 1-1 f v", "$3")
	if !c.nodes[old].group.Lease.Live() {
		t.Fatal("the lease of a node whose clocks stand still is over: this shows nothing")
	}
	heal = func() {
		still[old].Store(0)
		f.heal()
	}
	t.Cleanup(heal)
	return c.nodes[old], heal
}

func expectReply(t *testing.T, conn net.Conn, command, prefix string) {
	t.Helper()
	if got := ask(t, conn, command); !strings.HasPrefix(got, prefix) {
		t.Errorf("%s: %q, want %s", command, got, prefix)
	}
}

// lastReply sends commands, and returns the first line of the last reply, or "closed".
func lastReply(conn net.Conn, commands ...string) string {
	replies, line := bufio.NewReader(conn), ""
	for _, command := range commands {
		_, _ = conn.Write([]byte(command + "\r\n")) // the read fails too
		var err error
		if line, err = replies.ReadString('\n'); err != nil {
			return "closed"
		}
	}
	return strings.TrimSpace(line)
}

// R14, R41: a hypervisor pauses a VM together with its clocks, so the active's lease appears valid
// after another node has taken over. By default, no reply reveals its state. With client.reads:
// lease, each of these does.
//
// Faults: C3 (all clocks of the machine paused)
func TestDeposedActiveRevealsNothing(t *testing.T) {
	requests := []struct {
		commands       []string
		stale, refusal string
	}{
		{[]string{"GET k"}, "$5", "-MASTERDOWN"},
		{[]string{"DBSIZE"}, ":1", "-MASTERDOWN"},
		{[]string{"KEYS *"}, "*1", "-MASTERDOWN"},
		{[]string{"DEBUG OBJECT k"}, "+", "-MASTERDOWN"},
		{[]string{"MULTI", "LLEN list", "EXEC"}, "*1", "-MASTERDOWN"},
		{[]string{`EVAL_RO "return redis.call('llen', 'list')" 0`}, ":0", "-MASTERDOWN"},
		{[]string{evalLength}, ":0", "-UNKNOWN"},
		{[]string{"PSYNC ? -1"}, "+FULLRESYNC", "-MASTERDOWN"},
		{[]string{"LPOP list"}, "$-1", "-UNKNOWN"},
		{[]string{"SETNX k other"}, ":0", "-UNKNOWN"},
		{[]string{"BLPOP list 0.1"}, "*-1", "closed"},
		{[]string{"XREAD BLOCK 100 STREAMS stream 0"}, "*-1", "closed"},
	}
	for _, reads := range []settings.Reads{settings.ReadsLinearizable, settings.ReadsConfirmed, settings.ReadsLease} {
		t.Run(string(reads), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				deposed, _ := deposeWithStoppedClock(t, func(o *Options) { o.Reads = reads })
				dial := deposed.serve(t)
				var clients sync.WaitGroup
				for _, r := range requests {
					conn, want := dial(), r.refusal
					if reads == settings.ReadsLease {
						want = r.stale
					}
					clients.Go(func() {
						if got := lastReply(conn, r.commands...); !strings.HasPrefix(got, want) {
							t.Errorf("%q: %q, want %s", r.commands, got, want)
						}
					})
				}
				clients.Wait()
			})
		})
	}
}

// R14: nor does the deposed active vouch for its users, or for the state of a reshard.
func TestDeposedActiveIsNotConfirmed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		deposed, _ := deposeWithStoppedClock(t, func(*Options) {})
		b := group.NewBackend(deposed.group)
		if !b.ConfirmActive() || b.AwaitActive() {
			t.Errorf("by its lease it is active: %t; confirmed: %t", b.ConfirmActive(), b.AwaitActive())
		}
	})
}

// R14: blocked commands move to the next active when the deposed one learns of it, also after their
// timeout. One whose "$" stands for a stale ID does not.
func TestDeposedActiveForwardsBlockedCommands(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		deposed, heal := deposeWithStoppedClock(t, func(o *Options) {
			o.Forward, o.Limits.CommitTimeout = true, time.Minute
		})
		dial := deposed.serve(t)
		var clients sync.WaitGroup
		for command, want := range map[string]string{"BLPOP list 0.1": "*2", "XREAD BLOCK 0 STREAMS stream $": "closed"} {
			conn := dial()
			clients.Go(func() {
				if got := lastReply(conn, command); got != want {
					t.Errorf("%s: %q, want %s", command, got, want)
				}
			})
		}
		time.Sleep(200 * time.Millisecond)
		heal()
		clients.Wait()
	})
}

// R2, R14: with k = 0 a commit involves no other node, so a write needs a confirmation too.
func TestDeposedActiveAcknowledgesNoLocalCommit(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		deposed, _ := deposeWithStoppedClock(t, func(o *Options) { o.Sync.K, o.Failover.MaxLossRecords = 0, 1000 })
		expectReply(t, deposed.serve(t)(), "SET late 1", "-UNKNOWN")
	})
}

// R14, R39: a silent standby delays no read while the other answers, and a write waits for no
// confirmation after its commit.
func TestConfirmationTakesOneRoundTrip(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, f := newAutoCluster(t, nil)
		c.start()
		active := c.waitElected(0)
		c.waitSettled(active)
		client := c.nodes[active].serve(t)()
		slowest := func(command, reply string) (longest time.Duration) {
			for range 20 {
				began := time.Now()
				expectReply(t, client, command, reply)
				longest = max(longest, time.Since(began))
			}
			return longest
		}
		roundTrip := slowest("PING", "+PONG") // all links have the same delay
		for _, silent := range c.others(active) {
			f.isolate(silent, active)
			for command, reply := range map[string]string{"EXISTS k": ":", "INCR n": ":", "DEL none": ":0"} {
				if took := slowest(command, reply); took > 5*roundTrip/2 {
					t.Errorf("without %s, %s took %v, and PING %v", silent, command, took, roundTrip)
				}
			}
			f.heal()
			c.waitSettled(active)
			time.Sleep(5 * time.Second) // until its heartbeats have a connection again
		}
	})
}

// A planned switchover gives no client an unknown outcome for a write that changes nothing.
func TestSwitchoverAwaitsConfirmations(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, _ := newAutoCluster(t, nil)
		c.start()
		active := c.waitElected(0)
		c.waitSettled(active)
		dial := c.nodes[active].serve(t)
		var clients sync.WaitGroup
		for range 8 {
			conn := dial()
			clients.Go(func() {
				reply := ":0"
				for reply == ":0" {
					reply = lastReply(conn, "DEL none")
				}
				if !strings.HasPrefix(reply, "-READONLY") {
					t.Errorf("DEL: %q", reply)
				}
			})
		}
		_, err := c.nodes[active].switchover(admin.SwitchoverRequest{To: c.others(active)[0]})
		requireNoError(t, err)
		clients.Wait()
	})
}
