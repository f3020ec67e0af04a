package node

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/internal/group/restore/rules"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/redis/backend"
	"repld/internal/reshard/protocol"
	"repld/test/support/bubble"
)

// afterRollback starts a node as if a restore had undone writes.
func afterRollback(_ string, o *Options) {
	o.LastRestore = admin.Branch{History: "RESTORED", Awaits: []admin.AwaitedRange{{Name: "5-9-a"}}}
}

func (m *testNode) storeAwaited(value string) {
	requireNoError(m.t, m.group.Seq.RunRestartable(m.t.Context(), func(seq backend.Sequence) error {
		return seq.Record(time.Now(), func(t *kv.Txn) error { return t.StoreSetting(rules.AwaitedSetting, value) })
	}))
}

// giveUpAsAdvised runs the command that a refusal names.
func (m *testNode) giveUpAsAdvised(refusal string) {
	m.t.Helper()
	advice := regexp.MustCompile("`replctl salvage give-up default/(.+?)`").FindStringSubmatch(refusal)
	if advice == nil {
		m.t.Fatalf("no remedy in %q", refusal)
	}
	if got := m.salvage(m.t, admin.SalvageRequest{Name: advice[1], GiveUp: true}); got.WritesRefused != "" {
		m.t.Fatalf("writes are still refused: %s", got.WritesRefused)
	}
}

// R37: no write is acknowledged before the salvage, which would reverse one without effect.
func TestWritesWithoutEffectWaitForSalvage(t *testing.T) {
	bubble.Test(t, testWritesWithoutEffectWaitForSalvage)
}
func testWritesWithoutEffectWaitForSalvage(t *testing.T) {
	a := startThreeNodes(t, afterRollback).nodes["a"]
	c := a.inlineClient()
	c.runAll("CONFIG SET json-enabled yes")
	for _, write := range []string{
		"DEL k", "SREM k a", "HDEL k a", "SET k 1 XX", "EXPIRE k 1", "GETDEL k", "LPOP k", "BLPOP k 0",
		"XACK k g 1", "XGROUP DESTROY k g", "JSON.DEL k", "FLUSHDB", "FUNCTION DELETE none",
		"REPLD.ONCE id 1000 DEL k", "REPLD.RECEIPT DEL k", `EVAL "redis.pcall('DEL', 'k') return 1" 0`,
	} {
		c.require("-MISCONF", "%s", write)
	}
	c.runAll("MULTI; GET k; DEL k")
	c.require("-MISCONF", "EXEC")

	c.runAll(`EXISTS k = :0; WATCH k; MULTI; EXISTS k; EXEC = :0; SCRIPT LOAD "return 1"; PUBLISH news 1;
		EVAL "return redis.call('EXISTS', 'k')" 0 = :0; REPLD.ONCE id 1000 EVAL "return 1" 0 = :1`)
	a.giveUpAsAdvised(c.do("DEL k"))
	c.runAll("DEL k = :0; SET k 1")
}

func TestUndecodableWaitCanBeGivenUp(t *testing.T) { bubble.Test(t, testUndecodableWaitCanBeGivenUp) }
func testUndecodableWaitCanBeGivenUp(t *testing.T) {
	nodes := startThreeNodes(t, afterRollback)
	a := nodes.nodes["a"]
	a.storeAwaited("{")
	refusal := a.inlineClient().do("SET k 1")
	if alarm := a.group.AwaitedSalvage(); alarm == "" || !strings.HasSuffix(refusal, alarm) {
		t.Errorf("status has %q, and a client gets %q", alarm, refusal)
	}
	a.giveUpAsAdvised(refusal)
	nodes.promote("b")
	nodes.waitSettled("b")
	nodes.nodes["b"].inlineClient().runAll("SET k 1")
}

// R37: the new cluster of a reshard would accept writes before the salvage.
func TestReshardWaitsForSalvage(t *testing.T) { bubble.Test(t, testReshardWaitsForSalvage) }
func testReshardWaitsForSalvage(t *testing.T) {
	p := startReshard(t, 0, 0, func(name string, o *Options) {
		if o.Cluster == "old" {
			afterRollback(name, o)
		}
	})
	_, err := p.control(protocol.ControlRequest{Do: protocol.DoStart})
	p.old[0].active().giveUpAsAdvised(fmt.Sprint(err))
	p.copy()
}

// R37: after a salvage, restore --keys still tells what was deleted from what was taken.
func TestSalvageRepeatsLosses(t *testing.T) {
	bubble.Test(t, salvageCase{
		before: `MSET deleted 1 voucher 1 renamed 1 expires 1 replaced 1; RPUSH jobs 1; RPUSH popped 1 2;
			RPUSH used 1 2; HSET cut a 1 b 2; HSET large MANY a 1; SADD rewritten a; HSET fields a 1 b 2`,
		suffix: `DEL deleted; GETDEL voucher; RENAME renamed target; PEXPIRE expires 100; LPOP jobs; LPOP popped;
			LPOP used; DEL used; HDEL cut a; HDEL large a; DEL rewritten; SADD rewritten b; SADD new a b;
			SREM new a; HPEXPIRE fields 100 FIELDS 1 a; SET replaced 2; sleep`,
		since: "SET replaced 3", conflicts: "replaced",
		then: func(c *cluster, req admin.SalvageRequest) {
			n := c.nodes["c"]
			req.Keys, req.Resolve = "replaced", admin.ResolveReplace
			n.salvage(n.t, req)
			got, restored := n.verdictsOf(n.keysBefore("DEL *", "*"))
			want := []string{
				"cut shrunk", "deleted emptied", "large shrunk", "new shrunk", "replaced missed",
				"rewritten missed", "used emptied",
			}
			if !slices.Equal(got, want) || restored != 2 {
				n.t.Errorf("%d keys would return, with\n%q, want\n%q", restored, got, want)
			}
		},
	}.run)
}

// R37: writes stay refused while a key of a transaction is a conflict, and no retry says otherwise.
func TestHeldKeysKeepWritesRefused(t *testing.T) {
	bubble.Test(t, salvageCase{
		before: "MSET user 5 next 0; SADD users 7; SET user:7 x; SET limiter 1; HSET pier n 1; RPUSH jobs a b",
		suffix: `DEL user limiter; MULTI; INCR next; INCR user; EXEC;
			MULTI; DEL user:7; SREM users 7; EXEC; MULTI; SET new:8 x; SADD users 8; EXEC;
			DEL pier; MULTI; HINCRBY pier n 1; SET boat x; EXEC;
			LMOVE jobs work LEFT LEFT; MULTI; LREM work 1 a; INCR user; EXEC;
			REPLD.ONCE held 600000 INCR user; MULTI; SET order x; INCR limiter; PEXPIRE limiter 100; EXEC;
			REPLD.ONCE pay 600000 INCR paid; sleep`,
		except: "DEL [lpu]*[r7]", conflicts: "boat jobs limiter new:8 next pier user users",
		want: "GET order = x; REPLD.ONCE pay 600000 INCR paid = :1; GET paid = 1",
		then: func(c *cluster, req admin.SalvageRequest) {
			n := c.nodes["c"]
			n.inlineClient().require("-ERR a rollback has undone", "REPLD.ONCE held 600000 INCR user")
			awaited := rules.Awaited{Cluster: n.o.Cluster, Ranges: []admin.AwaitedRange{{Name: req.Name}}}
			n.storeAwaited(awaited.Encode())
			for _, step := range [][2]string{{"[bp]*", "keep"}, {"user", "add"}, {"users", "replace"}} {
				if got := n.salvage(n.t, req); got.WritesRefused == "" {
					n.t.Errorf("writes are accepted with %d keys held back", got.HeldBack)
				}
				one := req
				one.Keys, one.Resolve = step[0], admin.Resolution(step[1])
				n.salvage(n.t, one)
			}
			got := n.salvage(n.t, req)
			if got.InTransactions != 1 { // pier, which was only kept
				n.t.Errorf("%+v", got)
			}
			n.giveUpAsAdvised(got.WritesRefused)
			n.inlineClient().runAll(`REPLD.ONCE held 600000 INCR user = :3; MGET user next new:8 boat = 8 1 x x;
				HGET pier n = 1; LRANGE jobs 0 -1 = b`)
		},
	}.run)
}

// R37: giving up an interrupted salvage would leave parts of transactions.
func TestInterruptedSalvageIsNotGivenUp(t *testing.T) {
	var transfers strings.Builder
	for i := range 300 {
		fmt.Fprintf(&transfers, "MSET k%d %d k%d %[2]d;", i, i, i+1)
	}
	for _, way := range []string{"complete", "force"} {
		c := salvageCase{suffix: transfers.String(), keys: "none", then: func(c *cluster, req admin.SalvageRequest) {
			n := c.nodes["c"]
			awaited := rules.Awaited{Cluster: n.o.Cluster, Ranges: []admin.AwaitedRange{{Name: req.Name}}}
			n.storeAwaited(awaited.Encode())
			req.Keys = "k*"
			n.group.Salvage.PartBytes = 4096
			ctx, interrupt := context.WithCancel(n.t.Context())
			defer interrupt()
			_, _ = n.group.Salvage.Salvage(ctx, req, func(e admin.Event) {
				if strings.HasPrefix(e.Message, "keys: part 1 ") || strings.HasPrefix(e.Message, "connected keys") {
					if n.inlineClient().do("DBSIZE") != ":0" {
						interrupt()
					}
				}
			})
			giveUp := admin.SalvageRequest{Name: req.Name, GiveUp: true}
			_, err := n.group.Salvage.Salvage(n.t.Context(), giveUp, ignore)
			want := "`replctl salvage apply default/" + req.Name + " --keys 'k*'`"
			if !strings.Contains(fmt.Sprint(err), want) {
				n.t.Fatalf("got %v, want %s", err, want)
			}
			if giveUp.Force = way == "force"; !giveUp.Force {
				n.salvage(n.t, req)
				n.inlineClient().runAll("DBSIZE = :301")
			}
			n.salvage(n.t, giveUp)
			n.inlineClient().runAll("SET new 1")
		}}
		t.Run(way, func(t *testing.T) { bubble.Test(t, c.run) })
	}
}

// A repeated salvage reports only what is left to do.
func TestSalvageReportsNoFalseProblem(t *testing.T) {
	bubble.Test(t, salvageCase{
		before: "MSET x 100 y 100 z 100 count 5",
		suffix: `DEL count; INCR count; MULTI; DECR x; INCR y; EXEC; MULTI; DECR y; INCR z; EXEC`,
		except: "DEL count", keys: "[cxy]*", conflicts: "count x",
		then: func(c *cluster, req admin.SalvageRequest) {
			n := c.nodes["c"]
			if got := n.salvage(n.t, req); got.Partial != 0 {
				n.t.Errorf("nothing was written, but: %+v", got.Transactions)
			}
			req.Keys, req.Resolve = "count", admin.ResolveAdd
			n.salvage(n.t, req)
			req.Keys, req.Resolve = "", ""
			if got := n.salvage(n.t, req); got.Conflicts+got.Partial != 0 {
				n.t.Errorf("after the resolution: %+v", got)
			}
			req.Except, req.Apply = "", false
			if got := n.salvage(n.t, req); got.Conflicts != 1 {
				n.t.Errorf("the resolution counts for other exceptions: %+v", got)
			}
			n.inlineClient().runAll("MGET count x y z = 6 99 100 101")
		},
	}.run)
}
