package node

import (
	"slices"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/test/support/bubble"
	"repld/test/support/testenv"
)

// salvageCase is a rollback followed by a salvage. Commands are separated by semicolons. In them,
// MANY stands for 200 fields and values, LONG for 57,000 bytes, and "sleep" lets 5 s pass.
type salvageCase struct {
	before, suffix, since string
	except, keys          string
	resolve               admin.Resolution
	newEpoch              bool   // the new active is promoted again before the salvage
	conflicts             string // the keys, sorted
	want                  string // commands, each followed by " = " and its reply
	limit                 int64  // of the size
	writeRows             int    // the limit of the promoted node, until it restarts
	// then continues the case, with the request that has been applied.
	then func(c *cluster, req admin.SalvageRequest)
}

func (c inlineClient) runAll(commands string) {
	c.t.Helper()
	expander := strings.NewReplacer("MANY", strings.Join(fieldNames("f", 400), " "), "LONG", strings.Repeat("x", 57_000))
	for line := range strings.SplitSeq(commands, ";") {
		command, want, compares := strings.Cut(strings.TrimSpace(line), " = ")
		switch command {
		case "":
		case "sleep":
			time.Sleep(5 * time.Second)
		default:
			if got := c.do("%s", expander.Replace(command)); compares && got != want || got[0] == '-' {
				c.t.Errorf("%.60s: got %.100q, want %q", command, got, want)
			}
		}
	}
}

func (c salvageCase) run(t *testing.T) {
	nodes := startThreeNodes(t, func(name string, o *Options) {
		laggedC(name, o)
		if name == "c" && c.writeRows > 0 {
			o.Limits.WriteRows = c.writeRows
		}
		if c.limit > 0 {
			o.Limits.Size, o.Evict.Keys = settings.Size(c.limit), []string{"*"}
		}
	})
	nodes.waitSettled("a")
	nodes.nodes["a"].inlineClient().runAll(c.before + "; SET moment 1;" + c.suffix)
	nodes.waitSettled("a")
	n := nodes.nodes["c"]
	_, err := n.promote(admin.PromoteRequest{Before: "SET moment", AcceptCut: true})
	requireNoError(t, err)
	nodes.waitSettled("c")
	client := n.inlineClient()
	client.runAll(c.since)
	if c.newEpoch {
		for _, name := range []string{"a", "c"} {
			_, err = nodes.nodes[name].promote(admin.PromoteRequest{})
			requireNoError(t, err)
			nodes.waitSettled(name)
		}
		client = n.inlineClient()
	}
	saved, err := admin.DivergedSuffixes.Run(t.Context(), n.api(), admin.None{})
	requireNoError(t, err)
	req := admin.SalvageRequest{Name: saved[0].Name, Except: c.except, Keys: c.keys, Resolve: c.resolve}
	for _, apply := range []bool{false, true, true} {
		req.Apply = apply
		var conflicts []string
		r := n.salvageInParts(t, req)
		for _, item := range r.Items[:r.Conflicts] {
			conflicts = append(conflicts, item.Key)
		}
		if slices.Sort(conflicts); strings.Join(conflicts, " ") != c.conflicts {
			t.Errorf("want the conflicts %q: %+v", c.conflicts, r.Items)
		}
		if apply && c.since != "" {
			time.Sleep(2 * time.Second) // expiry and the sweep of garbage see the salvaged keys
		}
		if apply {
			client.runAll(c.want)
		}
	}
	nodes.waitSettled("c")
	if c.limit > 0 {
		nodes.requireExactByteCount("c")
	} else if v, err := n.compareDigests(t.Context()); err != nil || !v.OK {
		t.Errorf("verify: %v, %v", v.Notes, err)
	}
	if c.then != nil {
		c.writeRows = 0
		c.then(nodes, req)
	}
}

// A key that builds on a change which is not reapplied is a conflict and keeps its value (R9).
func TestSalvageSkippedChanges(t *testing.T) {
	testenv.Long(t)
	const before = "HSET a f 1 g 2; HSET b f 1 g 2 h 3; HSET large MANY; SET n 50; SET text old"
	for name, c := range map[string]salvageCase{
		"flush": {
			suffix:    "SET early 1; FLUSHALL; HSET a x 1; HSET large x 1; INCR n; APPEND text x; HSET new x 1",
			conflicts: "a large n text",
			want:      "HLEN a = :2; HLEN b = :3; HLEN large = :200; GET n = 50; GET text = old; GET early = 1; HLEN new = :1",
		},
		"flush of another database": {
			suffix: "SELECT 1; SET k 1; FLUSHDB; SELECT 0; HSET a x 1; INCR n",
			want:   "HLEN a = :3; GET n = 51",
		},
		"flush that deletes each key": {
			suffix: "SELECT 1; SET k 1; SELECT 0; FLUSHDB; HSET large x 1; SET new 1", conflicts: "large",
			want: "HLEN a = :2; HLEN large = :200; GET text = old; GET new = 1",
		},
		"flush that a pattern does not name": {
			suffix: "DEL a; FLUSHALL; SET text new", except: "DEL a", conflicts: "text", want: "GET text = old",
		},
		"computed strings": {
			suffix: "MSET t1 old t2 old t3 old t4 old; SET t5 old; DEL text t1 t2 t3 t4 t5; APPEND text x;" +
				"EXPIRE text 3600; SETBIT t1 1 1; SETRANGE t2 1 x; SET t3 x NX; SETNX t4 x; SET t5 new",
			except: "DEL t*", conflicts: "t1 t2 t3 t4 text", want: "GET text = old; GET t5 = new",
		},
		"rename onto an excepted deletion": {
			suffix: "DEL b; RENAME a b", except: "DEL b", conflicts: "a b", want: "HLEN a = :2; HLEN b = :3",
		},
		"conditional writes": {
			suffix: "SET t1 old; SET tmp x; DEL text t1; RENAMENX tmp text; SET t1 x IFNE old", except: "DEL t[e1]*",
			conflicts: "t1 text", want: "GET text = old",
		},
		"move of an excepted element": {
			suffix: "RPUSH bad 1 2; LMOVE bad good LEFT RIGHT", except: "SET bad", conflicts: "good", want: "EXISTS good = :0",
		},
		"named flush": {
			suffix: "FLUSHDB; INCR n; SET text new", except: "CLEAR", conflicts: "n",
			want: "GET n = 50; GET text = new",
		},
		"renames around a flush": {
			suffix:    "RENAME a c; FLUSHALL; HSET c x 1; HSET b x 1; RENAME b d; HSET tmp x 1; RENAME tmp new",
			conflicts: "a b c d",
			want:      "HLEN a = :2; HLEN b = :3; EXISTS c d = :0; HLEN new = :1",
		},
		"renames of an excepted value": {
			suffix: "HSET tmp x 1; RENAME tmp c; RENAME c d; RENAME d a; RENAME b e", except: "SET tmp",
			conflicts: "a c d tmp", want: "HLEN a = :2; HLEN b = :0; HLEN e = :3",
		},
		"renames to an excepted key": {
			suffix: "RENAME a c; RENAME c d; RENAME d e; RENAME e b", except: "SET b",
			conflicts: "a c d e", want: "HLEN a = :2; HLEN b = :3",
		},
		"rename after an excepted deletion": {
			suffix: "DEL a; HSET a x 1; RENAME a b", except: "DEL a",
			conflicts: "a b", want: "HLEN a = :2; HLEN b = :3",
		},
	} {
		c.before = before
		t.Run(name, func(t *testing.T) { bubble.Test(t, c.run) })
	}
}

// Expiry and eviction are not conflicts, and take nothing that the quarantined records renew (R9).
func TestSalvageAfterExpiry(t *testing.T) {
	testenv.Long(t)
	for name, c := range map[string]salvageCase{
		"keys": {
			before: "SET text old EX 2; SET out old EX 3600; HSET large MANY; HSET moved MANY; HSET idle MANY;" +
				"EXPIRE large 2; EXPIRE moved 2; EXPIRE idle 2",
			suffix: "SET text new EX 3600; EXPIRE out 7200; HSET large x 1; PERSIST large; RENAME moved target;" +
				"EXPIRE target 3600; HSET idle f0 new; SET brief old PX 1; SET short old EX 2",
			since:     "DEL out; SET brief new; SET short new; sleep; EXISTS text large moved idle = :0",
			conflicts: "out",
			want: "GET text = new; HLEN large = :201; HGET large f0 = f1; TTL large = :-1; HGET target f0 = f1;" +
				"EXISTS out moved idle = :0; GET brief = new; GET short = new",
		},
		"fields": {
			before: "HSET small f 1 g 2; HSET large MANY; HSET other MANY; HEXPIRE small 2 FIELDS 1 f;" +
				"HEXPIRE large 2 FIELDS 1 f0; HEXPIRE other 2 FIELDS 1 f0",
			suffix:    "HPERSIST small FIELDS 1 f; HPERSIST large FIELDS 1 f0; HSET large x 1; HSET other x 1",
			since:     "sleep; HLEN small = :1",
			conflicts: "other",
			want:      "HGET small f = 1; HGET large f0 = f1; HLEN large = :201; HLEN other = :199",
		},
		"eviction": {
			limit:  60_000,
			before: "SET text old EX 3600; HSET large MANY; EXPIRE large 3600",
			suffix: "SET text new; PERSIST large",
			since:  "SET filler LONG; sleep; DEL filler; EXISTS text large = :0",
			want:   "GET text = new; HGET large f0 = f1", newEpoch: true,
		},
		"eviction of unchanged elements": {
			limit:  60_000,
			before: "HSET large MANY; EXPIRE large 3600", suffix: "HSET large f0 f9",
			since: "SET filler LONG; sleep; DEL filler; EXISTS large = :0", conflicts: "large",
		},
		"eviction by the mistake": {
			limit:  60_000,
			before: "SET text old EX 3600; HSET large MANY; EXPIRE large 3600",
			suffix: "SET filler LONG; sleep; EXISTS text large = :0; DEL filler; HSET large x 1", except: "ANY filler",
			since: "sleep", conflicts: "large", want: "GET text = old; HLEN large = :200",
		},
	} {
		t.Run(name, func(t *testing.T) { bubble.Test(t, c.run) })
	}
}

// A source keeps its value as long as the target is not written, whatever their size (R9).
func TestSalvageKeepsSources(t *testing.T) {
	testenv.Long(t)
	const before = "HSET a f 1; HSET b f 1 g 2; SET text old; RPUSH todo 1 2; SADD set 1 2"
	for name, c := range map[string]salvageCase{
		"targets are written": {
			suffix: "RENAME a c; LMOVE todo doing LEFT RIGHT; SMOVE set other 1",
			want:   "EXISTS a = :0; HLEN c = :1; LLEN todo = :1; LLEN doing = :1; SCARD set = :1; SCARD other = :1",
		},
		"targets have changed": {
			suffix:    "RENAME a c; MOVE text 1; LMOVE todo doing LEFT RIGHT; SMOVE set other 1",
			since:     "SET c x; SELECT 1; SET text x; SELECT 0; RPUSH doing 9; SADD other 9",
			conflicts: "a c doing other set text text todo",
			want:      "HLEN a = :1; GET text = old; LLEN todo = :2; SCARD set = :2",
		},
		"source was trimmed and has expired": {
			suffix: "PERSIST long; RENAME long c", since: "LTRIM long -200 -1; sleep; sleep; sleep; sleep",
			before:    strings.Repeat("RPUSH long MANY;", 12) + "EXPIRE long 15;",
			conflicts: "c", want: "EXISTS c = :0",
		},
		"target is not selected": {suffix: "RENAME a c", keys: "a", conflicts: "a", want: "HLEN a = :1"},
		"source is a later target": {
			suffix: "RENAME b c; RENAME a b", since: "SET c x", conflicts: "a b c", want: "HLEN a = :1; HLEN b = :2",
		},
		"source is written in the same record": {
			suffix: "MULTI; RENAME text c; SET text new; EXEC", since: "SET c x", conflicts: "c text", want: "GET text = old",
		},
	} {
		c.before += before
		t.Run(name, func(t *testing.T) { bubble.Test(t, c.run) })
	}
}

// The records that share a frame with the recovery target, and precede it, are not salvaged.
func TestSalvageSkipsKeptRecords(t *testing.T) { bubble.Test(t, testSalvageSkipsKeptRecords) }
func testSalvageSkipsKeptRecords(t *testing.T) {
	nodes := startThreeNodes(t, laggedC)
	a, n := nodes.nodes["a"], nodes.nodes["c"]
	cut, _ := a.bigFrame(t)
	nodes.waitSettled("a")
	lost := uint64(a.logEnd().LSN - cut)
	_, err := n.promote(admin.PromoteRequest{ToLSN: cut, AcceptCut: true})
	requireNoError(t, err)
	saved, err := admin.DivergedSuffixes.Run(t.Context(), n.api(), admin.None{})
	requireNoError(t, err)
	if r := n.salvage(t, admin.SalvageRequest{Name: saved[0].Name, Apply: true}); r.Same != 0 || r.Conflicts != 0 || r.Apply == 0 || r.Apply > lost {
		t.Errorf("want only the keys of the last %d records: %+v", lost, r)
	}
}

// CLEAR matches a FLUSHDB that deletes each key.
func TestPromoteBeforeSmallFlush(t *testing.T) { bubble.Test(t, testPromoteBeforeSmallFlush) }
func testPromoteBeforeSmallFlush(t *testing.T) {
	nodes := startThreeNodes(t, laggedC)
	nodes.waitSettled("a")
	nodes.nodes["a"].inlineClient().runAll("SET other 1; SELECT 1; SET k 1; FLUSHDB")
	nodes.waitSettled("a")
	n := nodes.nodes["c"]
	_, err := n.promote(admin.PromoteRequest{Before: "CLEAR", AcceptCut: true})
	requireNoError(t, err)
	if got := n.getInDB(1, "k"); got != "1" {
		t.Errorf("after the rollback the key holds %q", got)
	}
}
