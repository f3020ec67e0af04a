//go:build integration

package kv_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/slots"
	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/redis/commands"
	"repld/internal/redis/commands/hash"
	"repld/internal/redis/commands/list"
	"repld/internal/redis/commands/set"
	"repld/internal/redis/commands/str"
	"repld/internal/redis/commands/stream"
	"repld/internal/redis/commands/zset"
	"repld/internal/redis/resp"
	"repld/wal"
)

var (
	copyStart    = time.UnixMilli(1_800_000_000_000)
	copyCommands = commands.NewTable(commands.KeyCommands(), commands.ExpiryCommands(), str.Commands(), hash.Commands(),
		list.Commands(), set.Commands(), zset.Commands(), stream.Commands())
	everything = kv.CopyFilter{Slots: slots.All(), Databases: true, Shared: true, Setting: isSharedSetting}
)

func isSharedSetting(name string) bool { return strings.HasPrefix(name, "shared") }

// testGroup is a state with its log, on which commands run.
type testGroup struct {
	t       *testing.T
	fs      vfs.FS
	store   *kv.Store
	log     *wal.Log
	q       *kv.Evaluator
	now     time.Time
	pending []wal.Record // of the next frame
}

func newTestGroup(t *testing.T) *testGroup {
	t.Helper()
	g := &testGroup{t: t, fs: vfs.NewMem(), now: copyStart}
	var err error
	g.store, err = kv.Open(kv.Options{FS: g.fs, Dir: "state", MemTableBytes: 1 << 20, CacheBytes: 16 << 20, MaxDeletedElements: 4})
	g.must(err)
	t.Cleanup(func() { _ = g.store.Close() })
	g.log, _, err = wal.Open(wal.Options{FS: g.fs, Dir: "wal", SegmentBytes: 16 << 10, Identity: wal.Identity{Cluster: "c", Group: "g"}})
	g.must(err)
	t.Cleanup(func() { _ = g.log.Close() })
	g.q = g.store.NewEvaluator()
	g.write((*kv.Txn).RaiseFormat)
	g.failOver()
	return g
}

func (g *testGroup) must(err error) {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
}

// failOver forgets everything that only the active knows.
func (g *testGroup) failOver() {
	g.apply()
	g.q = g.store.NewEvaluator()
	g.q.SetMaxPointDeletes(2)
}

// tryAt evaluates fn as one record of the next frame.
func (g *testGroup) tryAt(now time.Time, fn func(*kv.Txn) error) error {
	x := g.q.Begin(now)
	defer x.Abort()
	if err := errors.Join(fn(x), x.CountBytes(), x.Missed()); err != nil {
		return err
	}
	if effects := x.Effects(); effects != nil {
		lsn := g.log.End().LSN + wal.LSN(len(g.pending)) + 1
		g.pending = append(g.pending, wal.Record{LSN: lsn, Kind: x.RecordKind(), Payload: slices.Clone(effects)})
		x.Commit(lsn)
	}
	return nil
}

func (g *testGroup) write(fn func(*kv.Txn) error) {
	g.t.Helper()
	g.must(g.tryAt(g.now, fn))
}

// apply logs and applies the next frame.
func (g *testGroup) apply() {
	g.t.Helper()
	if len(g.pending) == 0 {
		return
	}
	f, err := wal.EncodeFrame(g.log.End(), wal.FrameOptions{Epoch: 1, Codec: wal.CodecNone, Time: g.now}, g.pending)
	g.must(err)
	_, err = g.log.AppendFrames([]*wal.Frame{f})
	g.must(err)
	g.must(g.store.Apply([]*wal.Frame{f}))
	g.pending = nil
	g.q.MarkApplied(f.Last())
}

// execute runs a command in a record, and returns its reply.
func (g *testGroup) execute(x *kv.Txn, db int, args ...string) string {
	g.t.Helper()
	c := &commands.Call{W: resp.NewWriter(8 << 20), Now: g.now, NowMs: g.now.UnixMilli(), View: x, Txn: x, DB: db,
		Shared: &commands.Shared{Table: copyCommands, MaxString: 8 << 20}}
	for _, arg := range args {
		c.Args = append(c.Args, []byte(arg))
	}
	if c.Cmd, _ = copyCommands.Lookup(c.Args); c.Cmd == nil || !c.Cmd.ArityOK(len(args)) {
		g.t.Fatalf("invalid command %.100q", args)
	}
	x.SelectDB(db)
	if err := c.Cmd.Do(c); err != nil && !errors.Is(err, commands.ErrReplied) {
		g.t.Fatalf("%.100q: %v", args, err)
	}
	return string(c.W.Bytes())
}

// do runs commands in database 0, each of which must succeed, and applies them.
func (g *testGroup) do(lines ...string) {
	g.t.Helper()
	for _, line := range lines {
		g.write(func(x *kv.Txn) error {
			if reply := g.execute(x, 0, strings.Fields(line)...); reply[0] == '-' {
				return errors.New(reply)
			}
			return nil
		})
	}
	g.apply()
}

// inspect calls fn with a record that is discarded.
func (g *testGroup) inspect(fn func(*kv.Txn)) {
	x := g.q.Begin(g.now)
	defer x.Abort()
	fn(x)
}

// read runs a command, discards its effects, and returns its reply.
func (g *testGroup) read(db int, args ...string) (reply string) {
	g.t.Helper()
	g.inspect(func(x *kv.Txn) { reply = g.execute(x, db, args...) })
	return reply
}

// sweepGarbage removes the rows of some collections that have no key.
func (g *testGroup) sweepGarbage() {
	g.t.Helper()
	ids, err := g.q.GarbageIDs(g.now, 10)
	g.must(err)
	for _, id := range ids {
		g.write(func(x *kv.Txn) error { _, err := x.SweepGarbage(id); return err })
	}
	g.q.Advance(kv.WorkGarbage, len(ids))
}

// sweepRemoved deletes some rows of removed ranges, and reports whether it has found any to do.
func (g *testGroup) sweepRemoved(limit int) (found bool) {
	g.t.Helper()
	g.must(g.tryAt(time.UnixMilli(0), func(x *kv.Txn) error {
		id, err := x.BeginRemovedSweep(0)
		if found = id != 0; found {
			_, err = collection.SweepRemoved(x, id, limit)
		}
		return err
	}))
	return found
}

// withSnapshot applies the next frame and calls fn with a snapshot.
func (g *testGroup) withSnapshot(fn func(*kv.Snapshot)) {
	g.t.Helper()
	g.apply()
	sn, err := g.store.Snapshot()
	g.must(err)
	defer func() { g.must(sn.Close()) }()
	fn(sn)
}

// page returns a page of at most n operations.
func (g *testGroup) page(from kv.CopyCursor, f kv.CopyFilter, n int) (page kv.CopyPage, err error) {
	g.withSnapshot(func(sn *kv.Snapshot) { page, err = sn.SmallCopyPage(g.log, from, f, n) })
	return page, err
}

func (g *testGroup) applyPage(ops []byte) error {
	return g.tryAt(time.UnixMilli(0), func(x *kv.Txn) error { return x.ApplyCopyPage(ops) })
}

// copyFrom pulls everything until a page is exact, and returns the cursor after it.
func (g *testGroup) copyFrom(source *testGroup, from kv.CopyCursor) kv.CopyCursor {
	g.t.Helper()
	for {
		page, err := source.page(from, everything, 100)
		g.must(err)
		g.must(g.applyPage(page.Ops))
		if from = page.Next; page.Exact {
			g.apply()
			return from
		}
	}
}

// clear deletes everything that was copied.
func (g *testGroup) clear() {
	g.t.Helper()
	g.write((*kv.Txn).Clear)
	for more := true; more; {
		g.write(func(x *kv.Txn) (err error) { more, err = x.DropCopied(2, isSharedSetting); return err })
	}
}

func (g *testGroup) digests(f kv.CopyFilter) (digests []kv.SlotDigest) {
	g.t.Helper()
	g.withSnapshot(func(sn *kv.Snapshot) {
		var err error
		digests, err = sn.SlotDigests(g.t.Context(), nil, f)
		g.must(err)
	})
	return digests
}

func (g *testGroup) sharedDigest() wal.Hash {
	g.t.Helper()
	g.apply()
	sum, err := g.store.SharedDigest(isSharedSetting)
	g.must(err)
	return sum
}

func (g *testGroup) inconsistencies() (found []kv.Inconsistency) {
	g.t.Helper()
	g.withSnapshot(func(sn *kv.Snapshot) {
		_, _, err := sn.DigestRanges(g.t.Context(), 0)
		g.must(err)
		found = sn.Inconsistencies()
	})
	return found
}

// closeAndVerify checks all rows, with the key counts and the indexes.
func (g *testGroup) closeAndVerify() {
	g.t.Helper()
	g.apply()
	g.must(errors.Join(g.store.Flush(), g.store.Close()))
	_, err := kv.VerifyDir(g.t.Context(), g.fs, "state", nil)
	g.must(err)
}
