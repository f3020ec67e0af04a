package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/internal/recovery"
	"repld/test/support/bubble"
	"repld/wal"
)

// verdictsOf returns the keys that a plan lists, as "key verdict".
func (m *testNode) verdictsOf(req admin.RestoreKeysRequest) (listed []string, restored uint64) {
	req.Plan = true
	got, err := admin.RestoreKeys.Run(m.t.Context(), m.api(), req, func(e admin.Event) {
		for _, k := range admin.ValueOrZero(e.Keys).Keys {
			listed = append(listed, fmt.Sprint(k.Name, " ", k.Verdict))
		}
	})
	requireNoError(m.t, err)
	slices.Sort(listed)
	return listed, got.Restored
}

// R37: each command that removes data is either a deletion, whose key is named, or a take, which
// is neither named nor undone.
func TestRemovalsAreNamedUnlessTaken(t *testing.T) { bubble.Test(t, testRemovalsAreNamedUnlessTaken) }
func testRemovalsAreNamedUnlessTaken(t *testing.T) {
	const (
		text, list, set = "SET KEY v", "RPUSH KEY a b", "SADD KEY a b"
		hash, zset      = "HSET KEY a 1 b 2", "ZADD KEY 1 a 2 b"
		stream, doc     = "XADD KEY 1 f v; XADD KEY 2 f v; XGROUP CREATE KEY g 0", `JSON.SET KEY $ '{"a":[1,2]}'`
	)
	cases := map[admin.KeyVerdict][][2]string{
		"": {
			{text, "GETDEL KEY"}, {text, "RENAME KEY elsewhere"}, {text, "MOVE KEY 1"}, {text, "SET KEY other"},
			{list, "LPOP KEY"}, {list, "RPOP KEY 2"}, {list, "BLPOP KEY 0; BRPOP KEY 0"},
			{list, "LMPOP 1 KEY LEFT COUNT 2"}, {list, "LMOVE KEY done LEFT LEFT; RPOPLPUSH KEY done"},
			{"RPUSH KEY MANY", "LPOP KEY 400"}, {set, "SPOP KEY 2"}, {set, "SMOVE KEY moved a"},
			{zset, "ZPOPMIN KEY; BZPOPMAX KEY 0"}, {zset, "ZMPOP 1 KEY MIN"}, {zset, "ZADD KEY 3 a"},
			{hash, "HGETDEL KEY FIELDS 2 a b"}, {doc, "JSON.ARRPOP KEY $.a"}, {stream, "XADD KEY 3 f v"},
			{hash, "MULTI; SET KEY:tmp 1; DEL KEY:tmp other; HSET KEY a 3; EXEC"},
		},
		admin.KeyShrunk: {
			{list, "LTRIM KEY 0 0"}, {list, "LREM KEY 0 a"}, {"RPUSH KEY MANY", "LTRIM KEY 0 1"},
			{set, "SREM KEY a"}, {hash, "HDEL KEY a"}, {"HSET KEY MANY a 1", "HDEL KEY a"},
			{hash, "HEXPIRE KEY 0 FIELDS 1 a"}, {hash, "MULTI; HDEL KEY a; HSET KEY c 1; SET other 1; EXEC"},
			{zset, "ZREM KEY a"}, {zset, "ZREMRANGEBYSCORE KEY 0 1"}, {stream, "XDEL KEY 1"},
			{stream, "XADD KEY MAXLEN 2 3 f v"}, {stream, "XTRIM KEY MINID 2"}, {stream, "XGROUP DESTROY KEY g"},
			{stream + "; XREADGROUP GROUP g w STREAMS KEY >", "XGROUP DELCONSUMER KEY g w"},
			{doc, "JSON.MERGE KEY $.a null"},
			{doc, "JSON.DEL KEY $.a[0]"}, {doc, "JSON.CLEAR KEY $.a"}, {doc, "JSON.ARRTRIM KEY $.a 0 0"},
		},
		admin.KeyMissed: {
			{text, "DEL KEY"}, {text, "EXPIRE KEY 0"}, {set, "SREM KEY a b"}, {list, "LTRIM KEY 1 0"},
			{set, "MULTI; DEL KEY; SADD KEY a b c; EXEC"}, {set, "SINTERSTORE KEY KEY moved"},
			{text, "SET from 1; RENAME from KEY"}, {list, "SET from 1; COPY from KEY REPLACE"},
			{list, "MULTI; RENAME KEY trash; UNLINK trash; EXEC"}, {text, "BITOP NOT KEY KEY"},
			{list + "; SET bin 1", "MULTI; RENAME KEY bin; UNLINK bin; EXEC"},
			{list, "MULTI; RENAME KEY short; LTRIM short 0 0; EXEC"},
			{"HSET KEY MANY", "RENAME KEY gc:1; RENAME gc:1 gc:2; UNLINK gc:2"},
		},
	}
	a := startThreeNodes(t, nil).nodes["a"]
	c := a.inlineClient()
	c.runAll("CONFIG SET json-enabled yes; SET k:mistake 1")
	var want, removals []string
	for verdict, all := range cases {
		for i, commands := range all {
			key := fmt.Sprint("k:", verdict, i)
			c.runAll(strings.ReplaceAll(commands[0], "KEY", key))
			removals = append(removals, strings.ReplaceAll(commands[1], "KEY", key))
			if verdict != "" {
				want = append(want, fmt.Sprint(key, " ", verdict))
			}
		}
	}
	c.runAll("DEL k:mistake;" + strings.Join(removals, ";"))
	slices.Sort(want)
	req := a.keysBefore("DEL k:mistake", "k:*")
	req.Databases = []int{0}
	if got, restored := a.verdictsOf(req); !slices.Equal(got, want) || restored != 1 {
		t.Errorf("%d keys would return, with\n%q, want\n%q", restored, got, want)
	}
	req.Routine = true
	if got, restored := a.verdictsOf(req); got != nil || restored != 1 {
		t.Errorf("with --routine, %d keys would return, with %q", restored, got)
	}
}

// R37: a take is no match, and returns only with a target before it.
func TestTakenValuesDoNotReturn(t *testing.T) { bubble.Test(t, testTakenValuesDoNotReturn) }
func testTakenValuesDoNotReturn(t *testing.T) {
	a := startThreeNodes(t, nil).nodes["a"]
	c := a.inlineClient()
	c.runAll("MSET k:a 1 k:b 1 k:voucher 1; RPUSH k:jobs 1; RPUSH k:both 1 2; RPUSH k:rest 1 2")
	before := a.logEnd().LSN
	c.runAll("LPOP k:jobs")
	if _, err := a.findKeys(admin.KeyTargetRequest{Before: "DEL k:*"}); admin.ReasonOf(err) != admin.ReasonNoMatch {
		t.Errorf("a last pop matches: %v", err)
	}
	c.runAll("DEL k:a; GETDEL k:voucher; LPOP k:rest; MULTI; LPOP k:both; DEL k:both; EXEC; DEL k:b k:rest")
	a.expectKeys(a.keysBefore("DEL k:*", "k:*"), admin.KeyCounts{Restored: 4, Unrelated: 1, Emptied: 1})
	c.runAll("EXISTS k:jobs k:voucher = :0; LRANGE k:rest 0 -1 = 2")

	req, err := a.findKeys(admin.KeyTargetRequest{ToLSN: before}, "k:jobs")
	requireNoError(t, err)
	a.expectKeys(req, admin.KeyCounts{Restored: 1})
}

// R37: a deletion in steps counts from a minute before its match, and until the key is whole again.
func TestDeletionInStepsIsNamed(t *testing.T) { bubble.Test(t, testDeletionInStepsIsNamed) }
func testDeletionInStepsIsNamed(t *testing.T) {
	nodes := newCluster(t, 0, nil, "a")
	nodes.start()
	a := nodes.nodes["a"]
	a.mustSet("first")
	c := a.inlineClient()
	c.runAll("HSET steps a 1 b 2 c 3; HSET long-ago a 1 b 2; HDEL long-ago a")
	time.Sleep(recovery.LookBack)
	c.runAll("HDEL steps a; sleep; HDEL steps b; HDEL steps c; DEL long-ago")
	got := a.expectKeys(a.keysBefore("DEL *", "*"), admin.KeyCounts{Restored: 2, Same: 1, Shrunk: 1})

	req, err := a.findKeys(admin.KeyTargetRequest{ToLSN: got.Listed[0].LSN}, got.Listed[0].Name)
	requireNoError(t, err)
	req.Replace = true
	a.expectKeys(req, admin.KeyCounts{Replaced: 1})
	c.runAll("HLEN steps = :3")
	a.expectKeys(a.keysBefore("DEL *", "*"), admin.KeyCounts{Returned: 2, Same: 1})
}

// R37: keys that clients use around a mistake are named, and no command for them loses data.
func TestKeysInUseAroundMistake(t *testing.T) { bubble.Test(t, testKeysInUseAroundMistake) }
func testKeysInUseAroundMistake(t *testing.T) {
	a := startThreeNodes(t, nil).nodes["a"]
	c := a.inlineClient()
	c.runAll("INCR count; RPUSH queue x; SET text x; HSET again a 1 b 2; HSET steps a 1 b 2; RPUSH jobs x y")
	before := a.logEnd().LSN
	c.runAll(`HDEL steps a; DEL count queue text again steps; LMOVE jobs working LEFT LEFT; LREM working 1 x;
		INCR count; RPUSH queue x; SET text x; HSET again c 3; HDEL again c`)
	byHand, err := a.findKeys(admin.KeyTargetRequest{ToLSN: before}, "steps")
	requireNoError(t, err)
	a.expectKeys(byHand, admin.KeyCounts{Restored: 1})

	want := admin.KeyCounts{
		Restored: 2, Same: 1, Unrelated: 1, Returned: 1, Differs: 2, Missed: 1, Emptied: 1, Created: 1,
	}
	got := a.expectKeys(a.keysBefore("DEL *", "*"), want)
	for _, k := range got.Listed {
		if k.LSN != 0 {
			t.Errorf("%s is to be set back to LSN %d", k.Name, k.LSN)
		}
	}
	c.runAll("HLEN again = :2; HLEN steps = :2")
}

// R37: a flush does not hide what its transaction has taken, in any of its three forms.
func TestTakeBeforeFlushIsNamed(t *testing.T) {
	many := "MSET " + strings.Join(fieldNames("f", 2400), " ")
	for name, c := range map[string][2]string{
		"all keys":       {"", "FLUSHALL"},
		"each key":       {"SELECT 1; SET other 1; SELECT 0", "FLUSHDB"},
		"other keyspace": {"SELECT 1; SET other 1; SELECT 0;" + many, "FLUSHDB"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				a := startThreeNodes(t, nil).nodes["a"]
				a.inlineClient().runAll(c[0] + `; MSET k:a 1 k:voucher 1; RPUSH k:jobs MANY;
					MULTI; GETDEL k:voucher; LPOP k:jobs;` + c[1] + "; SET new 1; EXEC")
				want := []string{"k:jobs emptied", "k:voucher emptied"}
				got, restored := a.verdictsOf(a.keysBefore("CLEAR", "k:*"))
				if !slices.Equal(got, want) || restored != 3 {
					t.Errorf("%d keys would return, with %q", restored, got)
				}
			})
		})
	}
}

// R37: the state that a command names has the lost value, and all that has returned.
func TestEarlierValuesAreOffered(t *testing.T) { bubble.Test(t, testEarlierValuesAreOffered) }
func testEarlierValuesAreOffered(t *testing.T) {
	a := startThreeNodes(t, nil).nodes["a"]
	c := a.inlineClient()
	c.runAll("HSET k:grown a 1 b 2; HDEL k:grown a; HSET k:grown c 3; SET k:swapped old; DEL k:grown")
	before := a.logEnd().LSN
	c.runAll("RENAME k:swapped gc; SET k:swapped new; UNLINK gc")
	got := a.expectKeys(a.keysBefore("DEL k:*", "k:*"), admin.KeyCounts{Restored: 1, Shrunk: 1, Missed: 1})
	for _, k := range got.Listed {
		if want := map[string]wal.LSN{"k:swapped": before}[k.Name]; k.LSN != want || k.FirstLSN > k.LSN {
			t.Errorf("%+v, want LSN %d", k, want)
		}
	}
}
