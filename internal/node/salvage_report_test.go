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

func TestSalvageNamesPartialTransactions(t *testing.T) {
	bubble.Test(t, salvageCase{
		suffix: "MSET whole 1 too 1; MSET good 1 bad 1 x 1; MULTI; DECR debit; INCR credit; EXEC",
		since:  "INCR debit", except: "SET bad", keys: "??*", conflicts: "debit",
		then: func(c *cluster, req admin.SalvageRequest) {
			n := c.nodes["c"]
			var got []string
			for _, x := range n.salvage(n.t, req).Transactions {
				got = append(got, fmt.Sprint(x.Applied, x.Skipped))
			}
			want := []string{
				"[{0 credit  }] [{0 debit conflict }]", "[{0 good  }] [{0 bad excluded } {0 x not selected }]",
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
		since: "INCR from; INCR restored; sleep", conflicts: "restored s",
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
