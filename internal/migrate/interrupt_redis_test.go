//go:build integration

package migrate

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/kv"
	"repld/internal/redis/psyncclient"
	"repld/test/support/proc/proctest"
	"repld/test/support/testenv"
)

// migration is a model with a real Redis behind a relay. Each relayed command is a step, and is
// delivered after the fault even if its sender is dead by then.
type migration struct {
	*model
	redis  *redis.Client
	source psyncclient.Source
}

func quiet(string) {}

func startRedis(t *testing.T) *redis.Client {
	socket := proctest.Redis(t, testenv.Program(t, "redis-server"),
		"--hz", "200", "--repl-diskless-sync", "no", "--repl-ping-replica-period", "3600")
	c := redis.NewClient(&redis.Options{Network: "unix", Addr: socket, ReadTimeout: time.Minute})
	t.Cleanup(func() { _ = c.Close() })
	await(t, "Redis to start", func() bool { return c.Ping(t.Context()).Err() == nil })
	return c
}

// await may be called by any goroutine.
func await(t *testing.T, what string, ok func() bool) {
	deadline := time.Now().Add(30 * time.Second)
	for tick := time.Tick(2 * time.Millisecond); !ok() && !t.Failed(); <-tick {
		if time.Now().After(deadline) {
			t.Errorf("timed out waiting for %s", what)
		}
	}
}

// newMigration resets Redis to a master on which "k" is "1".
func newMigration(base *model, c *redis.Client) *migration {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		base.t.Fatal(err)
	}
	g := &migration{model: base, redis: c, source: psyncclient.Source{Addr: l.Addr().String()}}
	var relays sync.WaitGroup
	g.t.Cleanup(func() { _ = l.Close(); relays.Wait() })
	relays.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			relays.Go(func() { g.relay(conn) })
		}
	})
	g.send("CLIENT", "UNPAUSE")
	g.send("REPLICAOF", "NO", "ONE")
	g.send("SET", "k", "1")
	return g
}

func (g *migration) relay(client net.Conn) {
	server, err := net.DialUnix("unix", nil, &net.UnixAddr{Net: "unix", Name: g.redis.Options().Addr})
	if err != nil {
		g.t.Error(err, client.Close())
		return
	}
	var replies sync.WaitGroup
	replies.Go(func() { _, _ = io.Copy(client, server); _ = client.Close() })
	interrupted := false
	for buf := make([]byte, 4096); ; {
		n, err := client.Read(buf)
		if err != nil {
			break
		}
		if !bytes.Contains(buf[:n], []byte("REPLCONF")) && g.step() {
			interrupted = true
		}
		_, _ = server.Write(buf[:n]) // fails after CLIENT KILL
	}
	_ = server.CloseWrite()
	replies.Wait()
	_ = server.Close()
	if interrupted {
		g.faults.Done()
	}
}

func (g *migration) send(args ...any) {
	if err := g.redis.Do(g.t.Context(), args...).Err(); err != nil {
		g.t.Error(args, err)
	}
}

// run runs the background loop of n until stop is called or the test ends.
func (g *migration) run(n *node) (stop func()) {
	ctx, cancel := context.WithCancel(g.t.Context())
	var loop sync.WaitGroup
	loop.Go(func() { _ = n.Run(ctx) })
	stop = func() { cancel(); loop.Wait() }
	g.t.Cleanup(stop)
	return stop
}

// follow has node a import from Redis.
func (g *migration) follow() (stop func()) {
	if err := g.a.StartLiveImport(g.t.Context(), g.source, ""); err != nil {
		g.t.Fatal(err)
	}
	stop = g.run(g.a)
	g.settled()
	return stop
}

// settled waits until the active accepts writes or follows Redis.
func (g *migration) settled() {
	await(g.t, "the active to settle", func() bool {
		n := g.leader()
		n.wake()
		_, rollback := n.o.Setting(fencedSetting)
		return g.writable() || !rollback && n.state.linked.Load()
	})
}

func (g *migration) redisWritable() bool {
	info := g.redis.InfoMap(g.t.Context(), "replication")
	if err := info.Err(); err != nil {
		g.t.Error(err)
	}
	return info.Item("Replication", "role") == "master"
}

// checkOneWriter checks that exactly one side takes writes, and that "k" is want there.
func (g *migration) checkOneWriter(want string) {
	here, got := g.writable(), g.redis.Get(g.t.Context(), "k").Val()
	if here == g.redisWritable() {
		g.t.Errorf("writable is %v on both sides", here)
	}
	if here {
		g.do(func(x *kv.Txn) error {
			e, _, err := x.Get([]byte("k"))
			got = string(e.Value)
			return err
		})
	}
	if got != want {
		g.t.Errorf("k is %q, want %q (the cluster takes writes: %v)", got, want, here)
	}
}

// everyFailover interrupts an operation of node a at each step with each kind of failover to node
// b. prepare returns the operation, and resolve is what b does while the operation stalls.
func everyFailover(t *testing.T, prepare func(*migration) func(context.Context) error, resolve func(*migration)) {
	c := startRedis(t)
	for _, fault := range []string{"kill", "pause", "away and back"} {
		everyStep(t, fault, func(base *model, step int) bool {
			g := newMigration(base, c)
			reached, _ := g.interrupt(step, func(kill func()) {
				if g.writable() && g.redisWritable() {
					g.t.Error("both sides take writes")
				}
				g.promote(g.b)
				if fault == "kill" {
					kill()
				}
				resolve(g)
				if fault == "away and back" {
					g.promote(g.a)
				}
			}, prepare(g))
			g.checkOneWriter("1")
			return reached
		})
	}
}

// R24: a deposed active cannot demote Redis after its successor has rolled the cut-over back.
func TestCutOverAtEveryStep(t *testing.T) {
	everyFailover(t, func(g *migration) func(context.Context) error {
		g.follow()
		return func(ctx context.Context) error { return g.a.CutOver(ctx, "", quiet) }
	}, func(g *migration) {
		g.run(g.b)
		g.settled()
	})
}

// R24: a deposed active cannot promote Redis after its successor has cut over.
func TestRollbackAtEveryStep(t *testing.T) {
	everyFailover(t, func(g *migration) func(context.Context) error {
		stop := g.follow()
		stop()
		g.do(func(x *kv.Txn) error { return x.StoreSetting(fencedSetting, "1") })
		g.send("REPLICAOF", "127.0.0.1", "0")
		return func(ctx context.Context) error {
			tm, ctx, leave := g.a.enterTerm(ctx)
			defer leave()
			m, _ := g.a.committedMark()
			return tm.undoInterruptedCutOver(ctx, m)
		}
	}, func(g *migration) {
		g.run(g.b)
		g.settled()
		if err := g.b.CutOver(g.t.Context(), "", quiet); err != nil {
			g.t.Error(err)
		}
	})
}

// R24: the successor aborts a pending hand-back, or finishes it if Redis is a master already.
func TestHandBackAtEveryStep(t *testing.T) {
	everyFailover(t, func(g *migration) func(context.Context) error {
		g.set(0, "k", "1")
		g.send("REPLICAOF", "127.0.0.1", "0")
		return func(ctx context.Context) error { return g.a.HandBack(ctx, g.source, quiet) }
	}, func(g *migration) {
		if m, _ := g.b.committedMark(); !m.isUnconfirmedHandBack() {
			return
		}
		promoted := g.redisWritable()
		if _, err := g.b.Abort(g.t.Context(), AbortOptions{}, quiet); (err != nil) != promoted {
			g.t.Errorf("abort returned %v; Redis is a master: %v", err, promoted)
		}
		if promoted {
			if err := g.b.HandBack(g.t.Context(), g.source, quiet); err != nil {
				g.t.Error(err)
			}
		}
	})
}

// R1: the pause ends early, and Redis acknowledges a flush and a write during the cut-over.
func TestSourceFlushAtEveryStep(t *testing.T) {
	c := startRedis(t)
	everyStep(t, "flush", func(base *model, step int) bool {
		g, want := newMigration(base, c), "1"
		g.follow()
		reached, _ := g.interrupt(step, func(func()) {
			g.send("CLIENT", "UNPAUSE")
			if g.redisWritable() {
				want = "2"
				g.send("FLUSHALL")
				g.send("SET", "k", want)
			}
		}, func(ctx context.Context) error { return g.a.CutOver(ctx, "", quiet) })
		g.settled()
		g.checkOneWriter(want)
		return reached
	})
}

// A hand-back is aborted only by force if Redis may have taken writes.
func TestAbortNeedsForce(t *testing.T) {
	g := newMigration(newModel(t), startRedis(t))
	g.send("REPLICAOF", "127.0.0.1", "0")
	for name, to := range map[string]psyncclient.Source{
		"unreachable": {Addr: "127.0.0.1:0"}, "new replication id": g.source,
	} {
		m := g.a.withNewOperationID(migrationMark{Back: &to, Merge: true, ReplOffset: psyncclient.ReplOffset{ID: "earlier"}})
		g.do(func(x *kv.Txn) error { return storeMark(x, m) })
		g.promote(g.b)
		for _, force := range []bool{false, false, true} {
			_, err := g.b.Abort(t.Context(), AbortOptions{Force: force}, quiet)
			if (err == nil) != force || g.writable() != force {
				t.Errorf("%s, force %v: error %v, writable %v", name, force, err, g.writable())
			}
		}
	}
}
