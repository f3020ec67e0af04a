package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// R9: a value that both histories have reached by their own writes lacks those of one.
func TestSalvageDoubtsEqualValues(t *testing.T) {
	const twice = "DECR stock; HINCRBY small n 1; HINCRBY large n 1; RPUSH list x; APPEND log x;" +
		"ZINCRBY rank 1 x; SET text same; SADD set x; DEL gone; SET flag 1; INCR first;" +
		"INCRBYFLOAT float 1; INCREX ex;"
	bubble.Test(t, salvageCase{
		before: "SET stock 9; HSET large MANY; SET gone 1; SET again 1",
		suffix: twice + "INCR alone; DEL again; INCR again", since: twice, except: "DEL again",
		conflicts: "again ex first float large list log rank small stock", want: "GET alone = 1; GET stock = 8",
		then: func(c *cluster, req admin.SalvageRequest) {
			n := c.nodes["c"]
			req.Keys, req.Resolve = "*", admin.ResolveMerge
			merged := n.salvage(n.t, req)
			for _, item := range merged.Items {
				if strings.Contains(item.Reason, "--resolve add") != (item.Key == "again") {
					t.Errorf("wrong advice: %+v", item)
				}
			}
			req.Resolve = admin.ResolveAdd
			if added := n.salvage(n.t, req); merged.Apply != 0 || added.Apply != 1 {
				t.Errorf("merged: %+v\nadded: %+v", merged, added)
			}
			n.inlineClient().runAll("GET again = 2")
		},
	}.run)
}

func TestResolveKeepsRestoredValues(t *testing.T) {
	const restored = "LLEN deleted = :1; GET overwritten = old; HLEN large = :200; GET expiring = old"
	bubble.Test(t, salvageCase{
		before: "RPUSH deleted old; SET overwritten old; HSET large MANY; SET expiring old",
		suffix: "DEL deleted; SET overwritten new; HSET large x 1; PEXPIRE expiring 2000; SET fresh 1",
		since:  "sleep", keys: "*", resolve: admin.ResolveMerge,
		conflicts: "deleted expiring large overwritten", want: restored + "; GET fresh = 1",
		then: func(c *cluster, req admin.SalvageRequest) {
			n := c.nodes["c"]
			for _, req.Resolve = range []admin.Resolution{admin.ResolveAdd, admin.ResolveReplace} {
				n.salvage(n.t, req)
				n.inlineClient().runAll(restored)
			}
			req.Except = "DEL deleted"
			n.salvage(n.t, req)
			n.inlineClient().runAll("LLEN deleted = :1; GET overwritten = new")
			req.Except, req.Resolve = "", ""
			n.salvage(n.t, req)
			n.inlineClient().runAll("LLEN deleted = :0")
		},
	}.run)
}

// Keys that fit into a record only one by one are written. One that does not fit is a conflict, and
// so is the source of its value, until the active has a higher limit.
func TestSalvageContinuesAfterOversizedKey(t *testing.T) {
	bubble.Test(t, salvageCase{
		before: "HSET busy MANY; SADD source job",
		suffix: `EVAL "for i=1, 400 do redis.call('HSET', 'busy', i, 1) end return 1" 0;` +
			"HSET a MANY; HSET b MANY; SADD target MANY; SMOVE source target job",
		writeRows: 300, conflicts: "busy source target",
		want: "HLEN busy = :200; HLEN a = :200; HLEN b = :200; SCARD source = :1",
		then: func(c *cluster, req admin.SalvageRequest) {
			c.stop("c")
			c.start("c")
			c.promote("c")
			n := c.nodes["c"]
			n.salvage(n.t, req)
			n.inlineClient().runAll("HLEN busy = :600; SCARD target = :401; SCARD source = :0")
		},
	}.run)
}

// R9: a key that is not written holds back all that records connect it with, until it is resolved.
func TestSalvageAppliesWholeRecords(t *testing.T) {
	chain := "" // too long for one record of a salvage
	for i := range 300 {
		chain += fmt.Sprintf("MSET chain%d 1 chain%d 1;", i, i+1)
	}
	bubble.Test(t, salvageCase{
		before: "MSET ann 100 bob 100 cat 100; RPUSH jobs 1 2",
		suffix: `DEL ann; MULTI; DECRBY ann 10; INCRBY bob 10; EXEC; MULTI; DECRBY bob 5; INCRBY cat 5; EXEC;
			EVAL "return redis.call('RPUSH', 'busy', redis.call('LPOP', 'jobs'))" 0; MSET whole 1 too 1`,
		since: "RPUSH busy 3", except: "DEL ann", conflicts: "ann bob busy cat jobs",
		want: "MGET ann bob cat whole too = 100 100 100 1 1; LLEN jobs = :2",
		then: func(c *cluster, req admin.SalvageRequest) {
			n := c.nodes["c"]
			one := req
			one.Keys, one.Resolve = "ann", admin.ResolveAdd
			if got := n.salvage(n.t, one); got.Apply != 1 || got.Partial == 0 {
				t.Errorf("%+v", got)
			}
			n.salvage(n.t, req)
			n.inlineClient().runAll("MGET ann bob cat = 90 105 105; LLEN jobs = :2")
		},
	}.run)
	bubble.Test(t, salvageCase{
		suffix: chain, keys: "none",
		then: func(c *cluster, req admin.SalvageRequest) {
			n := c.nodes["c"]
			n.inlineClient().runAll("SET chain150 2")
			req.Keys = "chain*"
			if got := n.salvageInParts(n.t, req); got.Apply != 0 || got.HeldBack != 300 {
				t.Errorf("%d keys are written, and %d held back", got.Apply, got.HeldBack)
			}
		},
	}.run)
}

// R9: a client's write after the keys were checked still holds back the rest of a transaction.
func TestSalvageHoldsBackAfterLateWrite(t *testing.T) {
	bubble.Test(t, salvageCase{
		suffix: "MSET a 1 b 1 c 1 d 1; SET filler LONG", keys: "none",
		then: func(c *cluster, req admin.SalvageRequest) {
			n := c.nodes["c"]
			n.group.Salvage.PartBytes = 20_000 // so that the phases report their progress
			req.Keys = ""
			got, err := n.group.Salvage.Salvage(n.t.Context(), req, func(e admin.Event) {
				if strings.HasPrefix(e.Message, "checking") && e.Percent == 100 {
					n.inlineClient().runAll("SET c 2")
				}
			})
			if err != nil || got.HeldBack != 3 || got.Partial != 0 {
				t.Errorf("%+v, %v", got, err)
			}
			n.inlineClient().runAll("EXISTS a b d = :0; EXISTS filler = :1")
		},
	}.run)
}

// Only --resolve replace writes a part of a record, and the result then names the rest.
func TestSalvageNamesPartialTransactions(t *testing.T) {
	bubble.Test(t, salvageCase{
		before: "SET credit 1",
		suffix: "MSET whole 1 too 1; MSET good 1 bad 1 x 1; MULTI; DECR debit; INCR credit; EXEC",
		since:  "INCR debit", except: "SET bad", keys: "??*", conflicts: "credit debit good",
		then: func(c *cluster, req admin.SalvageRequest) {
			n := c.nodes["c"]
			req.Keys, req.MoreKeys, req.Resolve = "credit", []string{"good"}, admin.ResolveReplace
			var got []string
			for _, x := range n.salvage(n.t, req).Transactions {
				got = append(got, fmt.Sprint(x.Applied, x.Skipped))
			}
			want := []string{
				"[{0 good  }] [{0 bad excluded } {0 x not selected }]",
				"[{0 credit  }] [{0 debit not selected }]",
			}
			if !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		},
	}.run)
}

func TestSalvageNamesEachKindOfSkippedPart(t *testing.T) {
	bubble.Test(t, salvageCase{
		before: "SET x 1; MOVE x 4; MSET from 9 restored 1; XADD s 1 f v; XGROUP CREATE s g 0; XREADGROUP GROUP g w STREAMS s >",
		suffix: "MULTI; DECR from; INCR to; EXEC; PEXPIRE from 2000; MULTI; XACK s g 1; INCR done; EXEC;" +
			"XADD s 2 f v; MULTI; SWAPDB 4 5; SET swapped 1; EXEC; DEL restored",
		since: "INCR from; INCR restored; sleep", conflicts: "done restored s swapped",
		then: func(c *cluster, req admin.SalvageRequest) {
			n := c.nodes["c"]
			req.Keys, req.Resolve = "*", admin.ResolveReplace
			n.salvage(n.t, req)
			n.inlineClient().runAll("GET restored = 2")
			req.Resolve = admin.ResolveMerge
			var got []string
			for _, x := range n.salvage(n.t, req).Transactions {
				got = append(got, fmt.Sprint(x.Skipped))
			}
			want := []string{"[{0 from expired }]", "[{0 s not repeated }]", "[{4  not repeated swap}]"}
			if !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		},
	}.run)
}
