package node

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"repld/internal/base/datadir"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/recovery"
	"repld/internal/recovery/predicate"
	"repld/test/support/bubble"
	"repld/wal"
)

// findKeys begins a restore of keys, and returns its request.
func (m *testNode) findKeys(to admin.KeyTargetRequest, keys ...string) (req admin.RestoreKeysRequest, err error) {
	m.t.Helper()
	to.Start, err = admin.StartKeyRestore.Run(m.t.Context(), m.api(), admin.None{}, nil)
	requireNoError(m.t, err)
	to.Revision = admin.KeyRestoreRevision
	found, err := admin.FindKeyTarget.Run(m.t.Context(), m.api(), to, nil)
	req = admin.RestoreKeysRequest{
		Keys: keys, Databases: found.Databases, LSN: found.LSN, Hash: found.Hash, Start: to.Start,
		Revision: to.Revision, Before: to.Before,
	}
	if mistake, invalid := predicate.Parse(to.Before); invalid == nil && mistake.NamesRemovals() {
		req.Through = found.Mistake.LastLSN
		req.DeletionsSince = found.Mistake.First.Add(-recovery.LookBack)
	}
	return req, err
}

func (m *testNode) keysBefore(effect string, keys ...string) admin.RestoreKeysRequest {
	m.t.Helper()
	req, err := m.findKeys(admin.KeyTargetRequest{Before: effect}, keys...)
	requireNoError(m.t, err)
	return req
}

func (m *testNode) expectKeys(req admin.RestoreKeysRequest, want admin.KeyCounts) admin.RestoreKeysResult {
	m.t.Helper()
	var named []admin.ListedKey
	got, err := admin.RestoreKeys.Run(m.t.Context(), m.api(), req, func(e admin.Event) {
		named = append(named, admin.ValueOrZero(e.Keys).Keys...)
	})
	got.Listed = append(got.Listed, named...)
	if err != nil || got.KeyCounts != want {
		m.t.Fatalf("got %+v, want %+v: %v", got.KeyCounts, want, err)
	}
	if fileExists(m.t, m.o.FS, m.file(datadir.KeyRestore)) {
		m.t.Error("the scratch copy stays")
	}
	return got
}

// startKeyRestore returns once the run has appended so many records, or has ended.
func (m *testNode) startKeyRestore(ctx context.Context, req admin.RestoreKeysRequest, records wal.LSN) chan error {
	end, done := m.logEnd().LSN+records, make(chan error, 1)
	go func() {
		_, err := admin.RestoreKeys.Run(ctx, m.api(), req, nil)
		done <- err
	}()
	for m.logEnd().LSN < end && len(done) == 0 {
		time.Sleep(100 * time.Microsecond)
	}
	return done
}

// repeat runs a command for i from 1 to n. Its arguments are Lua expressions.
func (c inlineClient) repeat(n int, args string) {
	c.t.Helper()
	c.require(":1", `EVAL "for i = 1, %d do redis.call(%s) end return 1" 0`, n, args)
}

// R37: only missing keys return, a resumed run returns none twice, and --replace can be undone. The
// requests are those of release 0.8.0, which get the verdicts of any other target than a deletion.
func TestRestoreKeysVerdicts(t *testing.T) { bubble.Test(t, testRestoreKeysVerdicts) }
func testRestoreKeysVerdicts(t *testing.T) {
	nodes := startThreeNodes(t, nil)
	b, c := nodes.nodes["b"], nodes.nodes["a"].inlineClient()
	c.runAll(`MSET k:gone 1 k:other 1 k:ttl 1 k:written 1 k:deleted 1 k:expiring 1 unnamed 1;
		SET k:short 1 EX 2; HSET k:fields f 1; HEXPIRE k:fields 2 FIELDS 1 f; RPUSH k:queue 1;
		HSET k:same a 1 b 2; DEL k:gone k:written k:deleted k:short k:fields k:queue k:same unnamed;
		HSET k:same MANY b 2 a 1; HDEL k:same MANY; SET k:other 2; EXPIRE k:ttl 999; SET k:expiring 2 EX 2`)
	req := b.keysBefore("DEL k:*", "k:*", "k:g*")
	req.Before, req.Through = "", 0
	c.runAll("MSET k:written 2 k:deleted 2; DEL k:deleted; sleep")
	want := admin.KeyCounts{Restored: 3, Same: 1, Expired: 2, Differs: 2, Written: 1, Deleted: 1}

	req.Plan = true
	if plan := b.expectKeys(req, want); len(plan.Prefixes) != 2 || len(plan.Listed) != 4 {
		t.Errorf("the plan has the prefixes %+v and the keys %+v", plan.Prefixes, plan.Listed)
	}
	c.runAll("EXISTS k:gone = :0")
	req.Plan = false
	b.expectKeys(req, want)
	c.runAll(`MGET k:gone k:expiring k:other k:written = 1 1 2 2; LPOP k:queue = 1;
		EXISTS unnamed k:deleted k:short k:fields = :0`)

	nodes.promote("b")
	c = b.inlineClient()
	req.Replace = true
	b.expectKeys(req, admin.KeyCounts{Replaced: 2, Same: 1, Returned: 3, Expired: 2, Written: 1, Deleted: 1})
	c.runAll("MGET k:other k:written = 1 2; TTL k:ttl = :-1; EXISTS k:queue = :0")
	undo, err := b.findKeys(admin.KeyTargetRequest{ToLSN: req.Start.LSN}, "k:other")
	requireNoError(t, err)
	undo.Replace = true
	b.expectKeys(undo, admin.KeyCounts{Replaced: 1})
	c.runAll("GET k:other = 2")
}

// R37: keys do not join the data of another database, and a pending entry belongs to its consumer.
func TestRestoreKeysAfterSwap(t *testing.T) { bubble.Test(t, testRestoreKeysAfterSwap) }
func testRestoreKeysAfterSwap(t *testing.T) {
	a := startThreeNodes(t, nil).nodes["a"]
	c := a.inlineClient()
	c.runAll("XADD s 1 f v; XGROUP CREATE s g 0; XREADGROUP GROUP g first STREAMS s >; SET k 1")
	before := a.logEnd().LSN
	c.runAll("DEL k; XCLAIM s g second 0 1; SWAPDB 0 1")
	_, err := a.findKeys(admin.KeyTargetRequest{Before: "DEL k"}, "*")
	requireRefusal(t, err, fmt.Sprint("--to-lsn ", before))
	c.runAll("SWAPDB 0 1")
	req, err := a.findKeys(admin.KeyTargetRequest{ToLSN: before}, "*")
	requireNoError(t, err)
	a.expectKeys(req, admin.KeyCounts{Restored: 1, Differs: 1})
}

// R24, R37: clients see nothing of a staged key, and then one write.
func TestStagedKeyIsOneWrite(t *testing.T) { bubble.Test(t, testStagedKeyIsOneWrite) }
func testStagedKeyIsOneWrite(t *testing.T) {
	a := startThreeNodes(t, nil).nodes["a"]
	c, blocked, watching, listener := a.inlineClient(), a.inlineClient(), a.inlineClient(), a.inlineClient()
	c.repeat(20*kv.PartRows, "'RPUSH', 'jobs', i")
	c.runAll("DEL jobs; CONFIG SET notify-keyspace-events Kg; sleep")
	blocked.send("BLPOP jobs 0\r\n")
	watching.runAll("WATCH jobs; MULTI; PING")
	listener.runAll("HELLO 3; CLIENT TRACKING ON; LLEN jobs = :0; SUBSCRIBE __keyspace@0__:jobs")
	req := a.keysBefore("DEL jobs", "jobs")
	done := a.startKeyRestore(t.Context(), req, 3)
	c.runAll("DBSIZE = :0")
	listener.require("PONG", "PING")
	requireNoError(t, <-done)

	pushes := listener.reply() + listener.reply()
	if !strings.Contains(pushes, "invalidate jobs") || !strings.Contains(pushes, "jobs restore") {
		t.Errorf("the listener got %q", pushes)
	}
	if popped, executed := blocked.reply(), watching.do("EXEC"); popped != "jobs 1" || strings.Contains(executed, "PONG") {
		t.Errorf("BLPOP got %q, and EXEC %q", popped, executed)
	}
	feed := c.do("XREAD STREAMS repld:log %d", req.Start.LSN+1)
	if strings.Count(feed, "op set") != 1 || strings.Count(feed, "op change") != 1 {
		t.Errorf("the feed has more than the restore and the pop: %.500s", feed)
	}
	a.expectReplicasEqual(t)
}

// R37: what a client does while a key is staged wins.
func TestClientWinsOverStagedKey(t *testing.T) {
	const parts = 6
	// It is one command, because the run would end between two.
	const setAndDelete = `EVAL "redis.call('SET', 'jobs', 1) return redis.call('DEL', 'jobs')" 0`
	for commands, want := range map[string]struct{ reason, state string }{
		setAndDelete:     {"", "EXISTS jobs = :0"},
		"RPUSH jobs new": {"", "LLEN jobs = :1"},
		"FLUSHALL":       {admin.ReasonNotResumable, "DBSIZE = :0"},
		"FLUSHDB":        {admin.ReasonNotResumable, "DBSIZE = :0"},
		"SWAPDB 0 2":     {admin.ReasonNotResumable, "DBSIZE = :0"},
		"SWAPDB 1 2":     {"", fmt.Sprint("LLEN jobs = :", parts*kv.PartRows)},
	} {
		t.Run(commands, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				a := startThreeNodes(t, nil).nodes["a"]
				c := a.inlineClient()
				c.repeat(parts*kv.PartRows, "'RPUSH', 'jobs', i")
				c.runAll("MSET x 1 y 1; MOVE y 1; DEL jobs; sleep")
				req := a.keysBefore("DEL jobs", "jobs")
				done := a.startKeyRestore(t.Context(), req, parts) // only its last record is left
				c.runAll(commands)
				if err := <-done; admin.ReasonOf(err) != want.reason || (err == nil) != (want.reason == "") {
					t.Errorf("got %v, want the reason %q", err, want.reason)
				}
				if _, err := admin.RestoreKeys.Run(t.Context(), a.api(), req, nil); admin.ReasonOf(err) != want.reason {
					t.Errorf("a resumed run got %v", err)
				}
				c.runAll(want.state + "; sleep")
				if a.backlog(kv.WorkGarbage).Pending {
					t.Error("the staged rows stay")
				}
				a.expectReplicasEqual(t)
			})
		})
	}
}

// R37: a flush is undone only where it was, and no key is evicted for that.
func TestRestoreKeysOfFlushedDatabase(t *testing.T) { bubble.Test(t, testRestoreKeysOfFlushedDatabase) }
func testRestoreKeysOfFlushedDatabase(t *testing.T) {
	nodes := startThreeNodes(t, func(_ string, o *Options) {
		o.Limits.Size = 100_000
		o.Evict.Keys = []string{"*"}
	})
	a := nodes.nodes["a"]
	c := a.inlineClient()
	c.runAll("sleep; MSET kept 1 intended 1; SELECT 1")
	c.repeat(3*kv.PartRows, "'RPUSH', 'jobs', i")
	c.runAll("FLUSHDB; SELECT 0; DEL intended; SET cached LONG EX 999")
	req := a.keysBefore("CLEAR", "*")
	plan := req
	plan.Plan = true
	if !a.expectKeys(plan, admin.KeyCounts{Restored: 1}).NearsSizeLimit {
		t.Error("the plan does not warn of the size limit")
	}
	_, err := admin.RestoreKeys.Run(t.Context(), a.api(), req, nil)
	requireRefusal(t, err, "size limit")
	c.runAll("sleep; DEL cached = :1")
	a.expectKeys(req, admin.KeyCounts{Restored: 1})
	c.runAll("DBSIZE = :1; SELECT 1; LINDEX jobs 2000 = 2001")
	nodes.requireExactByteCount("a")

	_, err = a.findKeys(admin.KeyTargetRequest{Before: "CLEAR", Databases: []int{0}})
	if admin.ReasonOf(err) != admin.ReasonNoMatch {
		t.Errorf("a flush of another database: %v", err)
	}
}

// R37: a queue returns after the data of its jobs, whatever their names.
func TestRestoreKeysWritesQueuesLast(t *testing.T) { bubble.Test(t, testRestoreKeysWritesQueuesLast) }
func testRestoreKeysWritesQueuesLast(t *testing.T) {
	a := startThreeNodes(t, nil).nodes["a"]
	c := a.inlineClient()
	c.repeat(5000, "'HSET', 'task:' .. i, 'payload', i")
	c.runAll("RPUSH pending 999; FLUSHALL")
	done := a.startKeyRestore(t.Context(), a.keysBefore("CLEAR", "*"), 0)
	c.runAll("BLPOP pending 0 = pending 999; HGET task:999 payload = 999")
	requireNoError(t, <-done)
}
