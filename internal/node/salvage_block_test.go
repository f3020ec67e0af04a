package node

import (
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
	requireNoError(t, a.group.Seq.RunRestartable(t.Context(), func(seq backend.Sequence) error {
		return seq.Record(time.Now(), func(x *kv.Txn) error { return x.StoreSetting(rules.AwaitedSetting, "{") })
	}))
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
