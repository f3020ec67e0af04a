package migrate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"testing"

	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/redis/psyncclient"
	"repld/internal/redis/rdb"
	"repld/test/support/testenv"
)

const (
	sampleDB     = 3
	sampleItems  = 1500
	sampleExpiry = int64(1) << 50
)

// summary describes a value by its length and expiry time.
type summary struct {
	length   int
	expireAt int64
}

var sampleContent = map[string]summary{
	"first": {1, 0}, "list": {sampleItems, sampleExpiry}, "long": {kv.LargeStringBytes, 0}, "last": {2, 0},
}

// sampleFile returns sampleContent as a file. The list and the long string take several records.
func sampleFile(t *testing.T) []byte {
	var b bytes.Buffer
	w := rdb.NewWriter(&b, false)
	w.BeginDatabase(sampleDB, int64(len(sampleContent)))
	w.String([]byte("first"), []byte("a"), 0)
	w.BeginCollection(rdb.List, []byte("list"), sampleExpiry, sampleItems)
	for range sampleItems {
		w.WriteElement([]byte("item"))
	}
	w.String([]byte("long"), make([]byte, kv.LargeStringBytes), 0)
	w.String([]byte("last"), []byte("zz"), 0)
	if _, err := w.End(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// content summarizes the sample's keys, and fails the test if their database has any other.
func (g *model) content() map[string]summary {
	all := map[string]summary{}
	for key := range sampleContent {
		g.do(func(x *kv.Txn) error {
			x.SelectDB(sampleDB)
			e, ok, err := x.Get([]byte(key))
			if err != nil || !ok {
				return err
			}
			length := len(e.Value)
			if e.Type == kv.TypeList {
				var list collection.List
				if err := list.Open(x, []byte(key), e, true); err != nil {
					return err
				}
				length = 0
				err = list.Each(0, false, func(collection.ListPos, []byte) bool { length++; return true })
			}
			all[key] = summary{length, e.ExpireAt}
			return err
		})
	}
	if n := g.keys()[sampleDB]; n != int64(len(all)) {
		g.t.Errorf("%d keys, want only %v", n, all)
	}
	return all
}

func (g *model) overwrite(value string) {
	for key := range sampleContent {
		g.set(sampleDB, key, value)
	}
}

// takeOver promotes n, which has to open the group while the interrupted operation still stalls.
// The operator accepts a restored merge.
func (g *model) takeOver(n *node) {
	g.promote(n)
	if m, _ := n.committedMark(); n.isRestoredMerge(m) {
		if _, err := n.Abort(g.t.Context(), AbortOptions{Force: true}, func(string) {}); err != nil {
			g.t.Fatal(err)
		}
	}
	if !n.lockWithTimeout(g.t.Context()) {
		g.t.Fatal("the stalled operation blocks the new term")
	}
	defer n.busy.Unlock()
	if n.reconcile(g.t.Context()) || !g.writable() {
		g.t.Fatal("the new active does not accept writes")
	}
}

// R24: whatever interrupts an import, clients see all of it or nothing; of a merge, whole keys.
// What they write afterwards stays.
func TestFileInterruptedAtEveryStep(t *testing.T) {
	testenv.Long(t)
	file := sampleFile(t)
	faults := map[string]func(g *model, kill func()){
		"kill":          func(g *model, kill func()) { kill(); g.takeOver(g.b) },
		"pause":         func(g *model, _ func()) { g.takeOver(g.b) },
		"away and back": func(g *model, _ func()) { g.promote(g.b); g.takeOver(g.a) },
		"backup":        func(g *model, _ func()) { g.takeOver(g.newNode("restored")) },
	}
	for name, fault := range faults {
		for _, merge := range []bool{false, true} {
			everyStep(t, fmt.Sprintf("%s, merge=%v", name, merge), func(g *model, step int) bool {
				if merge {
					g.overwrite("old")
				}
				old, want, loaded := g.content(), sampleContent, sampleContent
				reached, err := g.interrupt(step, func(kill func()) {
					if g.writable() {
						g.t.Error("a client could flush during the import")
					}
					fault(g, kill)
					loaded = g.content()
					g.overwrite("acknowledged")
					want = g.content()
				}, func(ctx context.Context) error {
					_, err := g.a.LoadRDB(ctx, bytes.NewReader(file), FileOptions{Name: "dump.rdb", Merge: merge})
					return err
				})
				for key, whole := range sampleContent {
					if got := loaded[key]; got != whole && got != old[key] {
						g.t.Errorf("%s is %v, want %v or %v", key, got, old[key], whole)
					}
				}
				if !maps.Equal(loaded, sampleContent) && (err == nil || !merge && len(loaded) > 0) {
					g.t.Errorf("clients saw %v, and the import returned %v", loaded, err)
				}
				if got := g.content(); !maps.Equal(got, want) || !g.writable() {
					g.t.Errorf("at the end: %v, writable %v; want %v", got, g.writable(), want)
				}
				return reached
			})
		}
	}
}

// R24: a restored cluster keeps a complete state and removes a partial one. The marks are in their
// stored form; those without "op" are in the form of the previous release.
func TestRestoredMarks(t *testing.T) {
	for fields, want := range map[string]struct{ partial, kept bool }{
		`"file":"f"`:                                          {true, false},
		`"op":"X","file":"f"`:                                 {true, false},
		`"file":"f","merge":true`:                             {true, true},
		`"source":{"addr":"127.0.0.1:0"}`:                     {true, false},
		`"source":{"addr":"127.0.0.1:0"},"id":"r","offset":7`: {false, true},
		`"op":"X","merge":true,"id":"r","back":{"addr":"127.0.0.1:0"},"confirmed":true`: {false, true},
		`"op":"X","source":{"addr":"127.0.0.1:0"},"sharded":{"id":"X"}`:                 {true, false},
		`"op":"X","source":{"addr":"127.0.0.1:0"},"sharded":{"id":"X","sealed":true}`:   {false, true},
	} {
		g := newModel(t)
		g.overwrite("value")
		g.do(func(x *kv.Txn) error { return x.StoreSetting(markSetting, `{"cluster":"shop",`+fields+`}`) })
		partial := false
		g.do(func(x *kv.Txn) (err error) { partial, err = CopyHasPartialImport(x); return err })
		g.takeOver(g.newNode("restored"))
		if kept := len(g.content()) > 0; partial != want.partial || kept != want.kept {
			t.Errorf("%s: partial %v, kept %v; want %+v", fields, partial, kept, want)
		}
	}
}

func TestEndedTermHasNoEffect(t *testing.T) {
	g := newModel(t)
	stale, _, leave := g.a.enterTerm(t.Context())
	defer leave()
	g.do(func(x *kv.Txn) error { return storeMark(x, migrationMark{Back: &psyncclient.Source{}}) })
	g.promote(g.a)
	if err := stale.commitRecord(t.Context(), dropMark); !errors.Is(err, errRoleChanged) {
		t.Errorf("got %v, want %v", err, errRoleChanged)
	}
	stale.restrictClients(false, migrationMark{})
	if g.writable() {
		t.Error("clients may write after a hand-back")
	}
}
