//go:build integration

package kv_test

import (
	"bytes"
	"crypto/sha1"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/internal/kv"
	"repld/internal/kv/copypage"
	"repld/internal/kv/layout"
	"repld/test/support/seed"
)

// fillWithAllRows writes each kind of row that is copied.
func fillWithAllRows(g *testGroup) {
	var members, pairs strings.Builder
	for i := range 200 {
		fmt.Fprintf(&members, " m%d", i)
		fmt.Fprintf(&pairs, " %d m%d", i, i)
	}
	g.do("set plain v", "setrange chunks 20000 v", "sadd set"+members.String(),
		"hset hash"+pairs.String(), "hexpire hash 100 fields 1 7",
		"rpush list"+members.String(), "ltrim list 10 -1", "zadd zset"+pairs.String(),
		"xadd stream * f v", "xgroup create stream g 0", "xreadgroup group g c streams stream >")
	g.write(func(x *kv.Txn) error {
		return errors.Join(x.PutIdempotentResult([]byte("id"), kv.Result{ExpireAt: 1, Reply: []byte("r")}),
			x.StoreScript(sha1.Sum([]byte("script")), []byte("script")), x.SetLibrary("library", []byte("source"), []string{"f"}),
			x.StoreUser("user", "on"), x.StoreSetting("shared", "v"))
	})
	g.apply()
}

func encodePage(ops ...copypage.Op) []byte {
	var w copypage.Writer
	for _, op := range ops {
		w.Add(op)
	}
	return w.Bytes()
}

func decodePage(g *testGroup, page []byte) (ops []copypage.Op) {
	g.must(copypage.Each(page, func(op copypage.Op) error { ops = append(ops, op); return nil }))
	return ops
}

func wholePage(g *testGroup) []byte {
	page, err := g.page(kv.CopyCursor{}, everything, 10_000)
	if err != nil || !page.Exact {
		g.t.Fatalf("exact: %v, error: %v", page.Exact, err)
	}
	return page.Ops
}

func TestSlotDigestNoticesEachKindOfRow(t *testing.T) {
	g := newTestGroup(t)
	fillWithAllRows(g)
	want, kinds := g.digests(everything), map[byte]bool{}
	for _, op := range decodePage(g, wholePage(g)) {
		if op.Code != copypage.Row || kinds[op.Name[0]] {
			continue
		}
		kinds[op.Name[0]] = true
		changed := op
		changed.Value = append(slices.Clone(op.Value), 0)
		if g.must(g.applyPage(encodePage(changed))); slices.Equal(g.digests(everything), want) {
			t.Errorf("a change of row %02x is not noticed", op.Name[0])
		}
		if g.must(g.applyPage(encodePage(op))); !slices.Equal(g.digests(everything), want) {
			t.Fatalf("the digests differ after row %02x is restored", op.Name[0])
		}
	}
	if len(kinds) != 14 {
		t.Errorf("found the rows %v", kinds)
	}
}

func TestSlotDigestNoticesChangesOfKeys(t *testing.T) {
	g := newTestGroup(t)
	var earlier [][]kv.SlotDigest
	for _, lines := range [][]string{
		{"set {a}1 v"}, {"set {a}1 w"}, {"expire {a}1 100"}, {"expire {a}1 200"}, {"rename {a}1 {a}2"}, {"move {a}2 1"},
		{"sadd {a}1 v"}, {"del {a}1", "rpush {a}1 v"},
		{"set {a}1 v", "set {a}2 w"}, {"set {a}1 w", "set {a}2 v"},
	} {
		g.do(lines...)
		digests := g.digests(everything)
		if slices.ContainsFunc(earlier, func(d []kv.SlotDigest) bool { return slices.Equal(d, digests) }) {
			t.Errorf("%q is not noticed", lines)
		}
		earlier = append(earlier, digests)
	}
}

// These changes give a key or a consumer group other rows than before, but the log does not name
// all rows that come and go.
func TestCopyFollowsReplacedRows(t *testing.T) {
	for _, lines := range [][]string{
		{"rename set hash"},
		{"rename set other", "rename hash set", "rename other hash"},
		{"move stream 1"},
		{"del chunks", "setrange chunks 40000 v"},
		{"xgroup destroy stream g", "xgroup create stream g 0"},
	} {
		source, target := newTestGroup(t), newTestGroup(t)
		fillWithAllRows(source)
		cursor := target.copyFrom(source, kv.CopyCursor{})
		source.do(lines...)
		if target.copyFrom(source, cursor); !slices.Equal(target.digests(everything), source.digests(everything)) {
			t.Errorf("the digests differ after %q", lines)
		}
		target.closeAndVerify()
	}
}

func TestTargetSweepsRemovedRanges(t *testing.T) {
	source, target := newTestGroup(t), newTestGroup(t)
	fillWithAllRows(source)
	cursor := target.copyFrom(source, kv.CopyCursor{})
	source.do("zremrangebyrank zset 0 20")
	target.copyFrom(source, cursor)
	for source.sweepRemoved(1000) || target.sweepRemoved(1000) {
	}
	if !slices.Equal(target.digests(everything), source.digests(everything)) {
		t.Error("the target keeps removed rows")
	}
}

func TestCopyRestarts(t *testing.T) {
	for name, change := range map[string]func(*testGroup) *testGroup{
		"flushed": func(g *testGroup) *testGroup { g.do("flushall"); return g },
		"swapped": func(g *testGroup) *testGroup { g.do("swapdb 0 1"); return g },
		"trimmed": func(g *testGroup) *testGroup {
			for range 5 {
				g.do("set k " + strings.Repeat("v", 10_000))
			}
			_, err := g.log.TruncateHead(g.log.End().LSN)
			g.must(err)
			return g
		},
		"shorter history": func(*testGroup) *testGroup { return newTestGroup(t) },
		"other history": func(*testGroup) *testGroup {
			g := newTestGroup(t)
			g.do("set k other", "set k other")
			return g
		},
	} {
		source := newTestGroup(t)
		source.do("set k v")
		cursor := newTestGroup(t).copyFrom(source, kv.CopyCursor{})
		if _, err := change(source).page(cursor, everything, 100); !errors.Is(err, kv.ErrCopyRestart) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A page has values from its snapshot, even if it has not followed the log that far.
func TestCopyRestartsIfSeenWritesAreLost(t *testing.T) {
	source, successor := newTestGroup(t), newTestGroup(t)
	source.do("set a 1")
	successor.do("set a 1")
	cursor := newTestGroup(t).copyFrom(source, kv.CopyCursor{})
	source.do("mset a 2 b 2")
	page, err := source.page(cursor, everything, 1)
	if err != nil || page.Next.Log != successor.log.End() {
		t.Fatalf("%+v, %v", page.Next, err)
	}
	if _, err := successor.page(page.Next, everything, 1); !errors.Is(err, kv.ErrCopyRestart) {
		t.Fatal(err)
	}
}

func TestCopyRefusesOlderSnapshot(t *testing.T) {
	source := newTestGroup(t)
	source.withSnapshot(func(older *kv.Snapshot) {
		source.do("set k v")
		cursor := newTestGroup(t).copyFrom(source, kv.CopyCursor{})
		if _, err := older.CopyPage(source.log, cursor, everything, 0); err == nil || errors.Is(err, kv.ErrCopyRestart) {
			t.Fatal(err)
		}
	})
}

// A rate limit is smooth only if the pages of the scan are small, also within a large key.
func TestPagesKeepTheBulkLimit(t *testing.T) {
	source, target := newTestGroup(t), newTestGroup(t)
	fillWithAllRows(source)
	var page kv.CopyPage
	var pages int
	for ; !page.Exact; pages++ {
		source.withSnapshot(func(sn *kv.Snapshot) {
			var err error
			page, err = sn.CopyPage(source.log, page.Next, everything, 1)
			source.must(err)
		})
		if ops := decodePage(source, page.Ops); len(ops) > 1 {
			t.Fatalf("page %d has %d operations", pages, len(ops))
		}
		target.must(target.applyPage(page.Ops))
	}
	if !slices.Equal(target.digests(everything), source.digests(everything)) {
		t.Errorf("the digests differ after %d pages", pages)
	}
}

func TestPageSendsChangedRowOnce(t *testing.T) {
	source := newTestGroup(t)
	fillWithAllRows(source)
	cursor := newTestGroup(t).copyFrom(source, kv.CopyCursor{})
	source.do("set plain 1", "set plain 2", "sadd set new", "srem set new", "sadd set new")
	page, err := source.page(cursor, everything, 100)
	source.must(err)
	var codes []copypage.Code
	for _, op := range decodePage(source, page.Ops) {
		codes = append(codes, op.Code)
	}
	if want := []copypage.Code{copypage.Put, copypage.Put, copypage.Row}; !slices.Equal(codes, want) || page.BulkBytes != 0 {
		t.Errorf("operations %v, want %v; %d bytes count for the rate", codes, want, page.BulkBytes)
	}
}

// The largest value only just fits into a record.
func TestLargeValueHasItsOwnPage(t *testing.T) {
	source := newTestGroup(t)
	source.do("set a v", "set b "+strings.Repeat("v", 10_000), "set c v")
	for page, i := (kv.CopyPage{}), 0; i < 3; i++ {
		var err error
		if page, err = source.page(page.Next, everything, 10); err != nil || len(decodePage(source, page.Ops)) != 1 {
			t.Fatalf("page %d has %d bytes: %v", i, len(page.Ops), err)
		}
	}
}

func TestCopyMergesResultsAndScripts(t *testing.T) {
	source := []byte("script")
	result := func(expireAt int64) copypage.Op {
		return copypage.Op{Code: copypage.Result, Name: []byte("id"), Value: layout.AppendResult(nil, kv.Result{ExpireAt: expireAt})}
	}
	script := func(permanent bool) copypage.Op {
		return copypage.Op{Code: copypage.Script, Permanent: permanent, Value: source}
	}
	winners, losers := []copypage.Op{result(2), script(true)}, []copypage.Op{result(1), script(false)}
	for _, ops := range [][]copypage.Op{slices.Concat(winners, losers), slices.Concat(losers, winners)} {
		g := newTestGroup(t)
		g.must(g.applyPage(encodePage(ops...)))
		if !bytes.Equal(wholePage(g), encodePage(winners...)) {
			t.Errorf("the target has %+v", decodePage(g, wholePage(g)))
		}
		g.closeAndVerify()
	}
}

func TestRowsOfOneGroupAreNeitherCopiedNorDropped(t *testing.T) {
	source, target := newTestGroup(t), newTestGroup(t)
	fillWithAllRows(source)
	for name, g := range map[string]*testGroup{"source": source, "target": target} {
		g.write(func(x *kv.Txn) error {
			return errors.Join(x.StoreSetting("own", name), x.SaveReply(kv.ReplyID{Request: 1}, []byte(name), 1, time.Minute))
		})
	}
	target.copyFrom(source, kv.CopyCursor{})
	target.write(func(x *kv.Txn) (err error) { // in flight, and more than one record drops
		for i := 0; i < 5 && err == nil; i++ {
			err = x.PutIdempotentResult([]byte{byte(i)}, kv.Result{ExpireAt: 1})
		}
		return err
	})
	target.clear()
	if ops := decodePage(target, wholePage(target)); len(ops) > 0 || target.sharedDigest() != 0 {
		t.Errorf("the target still has %+v", ops)
	}
	target.inspect(func(x *kv.Txn) {
		setting, _, _ := x.Setting("own")
		if reply, _, err := x.SavedReply(kv.ReplyID{Request: 1}); err != nil || setting != "target" || string(reply) != "target" {
			t.Errorf("setting %q, reply %q: %v", setting, reply, err)
		}
	})
	target.closeAndVerify()
}

func TestKeysOfPartialCopyAreNotChecked(t *testing.T) {
	source, target := newTestGroup(t), newTestGroup(t)
	fillWithAllRows(source)
	page, err := source.page(kv.CopyCursor{}, everything, 10)
	source.must(errors.Join(err, target.applyPage(page.Ops)))
	if len(target.inconsistencies()) == 0 {
		t.Fatal("the page ends between two keys")
	}
	target.write(func(x *kv.Txn) error { return x.StoreSetting(kv.PartialCopySetting, "") })
	if found := target.inconsistencies(); len(found) > 0 {
		t.Error(found)
	}
	target.closeAndVerify()
}

// R22: however many old keys a page replaces, the record does not read them under the lock.
func TestPageNeedsFewRestarts(t *testing.T) {
	source, target := newTestGroup(t), newTestGroup(t)
	setAll := func(value string) {
		source.write(func(x *kv.Txn) (err error) {
			for i := 0; i < 300 && err == nil; i++ {
				err = x.Set(fmt.Appendf(nil, "key-%d", i), []byte(strings.Repeat(value, 2000)), 0)
			}
			return err
		})
	}
	setAll("a")
	cursor := target.copyFrom(source, kv.CopyCursor{})
	target.must(errors.Join(target.store.Flush(), target.store.Warm()))
	target.failOver()
	setAll("b")
	page, err := source.page(cursor, everything, 10_000)
	source.must(err)
	target.q.BeginNonblocking(0)
	miss, missed := errors.AsType[*kv.Miss](target.applyPage(page.Ops))
	if !missed || !miss.Fetch() {
		t.Fatalf("missed: %v", missed)
	}
	target.q.BeginNonblocking(1)
	if target.must(target.applyPage(page.Ops)); !slices.Equal(target.digests(everything), source.digests(everything)) {
		t.Error("the digests differ")
	}
}

func TestInvalidPagesAreRefused(t *testing.T) {
	g := newTestGroup(t)
	fillWithAllRows(g)
	stream := copypage.Place{Key: []byte("stream")}
	group := copypage.Place{Key: stream.Key, InGroup: true, Group: []byte("g")}
	for name, op := range map[string]copypage.Op{
		"empty meta row":        {Code: copypage.Put, Type: kv.TypeLargeString},
		"unknown flag":          {Code: copypage.Put, Type: kv.TypeSet, Value: []byte{0x10, 0}},
		"long key":              {Code: copypage.Put, Type: kv.TypeString, Place: copypage.Place{Key: make([]byte, kv.MaxKeyBytes+1)}},
		"row without a name":    {Code: copypage.Row, Place: stream},
		"unknown row":           {Code: copypage.Row, Place: stream, Name: []byte{0x7f}},
		"owner row":             {Code: copypage.NoRow, Place: stream, Name: []byte{layout.NameOwner}},
		"group in a group":      {Code: copypage.Row, Place: group, Name: []byte{layout.NameGroup}},
		"consumer of a key":     {Code: copypage.Row, Place: stream, Name: []byte{layout.NameConsumer}},
		"truncated result":      {Code: copypage.Result, Name: []byte("id")},
		"reserved result":       {Code: copypage.Result, Name: []byte("\x00repld:w"), Value: layout.AppendResult(nil, kv.Result{ExpireAt: 1})},
		"state version":         {Code: copypage.Shared, Name: []byte(layout.VersionRow), Value: []byte{3}},
		"user of a new version": {Code: copypage.Shared, Name: layout.UserRow("u"), Value: []byte{1}},
	} {
		if g.applyPage(encodePage(op)) == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

// Whatever a source sends, the record that results from it can be applied.
func FuzzApplyCopyPage(f *testing.F) {
	key := copypage.Place{Key: []byte("k")}
	seed.Add(f, encodePage(
		copypage.Op{Code: copypage.Put, Place: key, Whole: true, Type: kv.TypeStream, ExpireAt: 1, Value: []byte{layout.FlagRows, 0}},
		copypage.Op{Code: copypage.Row, Place: key, Name: []byte{layout.NameGroup}},
		copypage.Op{Code: copypage.NoRow, Place: copypage.Place{Key: key.Key, InGroup: true}, Name: []byte{layout.NamePending}},
		copypage.Op{Code: copypage.Delete, Place: key},
		copypage.Op{Code: copypage.Result, Name: key.Key, Value: layout.AppendResult(nil, kv.Result{ExpireAt: 1})},
		copypage.Op{Code: copypage.Script, Value: key.Key},
		copypage.Op{Code: copypage.Shared, Name: layout.UserRow("u"), Value: []byte{0}},
	))
	f.Fuzz(func(t *testing.T, page []byte) {
		if g := newTestGroup(t); g.applyPage(page) == nil {
			g.apply()
		}
	})
}

// The scan is limited by a rate. If it shared pages with a backlog of the log, so would the log be.
func TestScanWaitsForTheLog(t *testing.T) {
	source := newTestGroup(t)
	source.do("mset a 1 b 1 c 1 d 1")
	page, err := source.page(kv.CopyCursor{}, everything, 1)
	source.must(err)
	source.do("set d "+strings.Repeat("v", 1000), "set a 2")
	source.do("set a 3")
	page, err = source.page(page.Next, everything, 2)
	if err != nil || page.Next.Log == page.Next.Seen || page.BulkBytes != 0 {
		t.Errorf("%d bytes of the scan, then %+v: %v", page.BulkBytes, page.Next, err)
	}
}
