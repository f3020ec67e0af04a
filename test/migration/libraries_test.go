//go:build e2e

package migration

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/internal/redis/rdb"
	"repld/test/support/cluster"
)

// libraryCode returns a library with one function, which returns the library's name.
func libraryCode(name, function string) string {
	return fmt.Sprintf("#!lua name=%s\nredis.register_function(%q, function() return %q end)",
		name, function, name)
}

// A library of a file may use a function name that an earlier one of the file has given up.
func TestLibrariesMergeMovedFunction(t *testing.T) {
	a, ctx := startActive(t), t.Context()
	var file bytes.Buffer
	w := rdb.NewWriter(&file, false)
	w.WriteLibrary([]byte(libraryCode("one", "other")))
	w.WriteLibrary([]byte(libraryCode("two", "moved")))
	w.BeginDatabase(0, 1)
	w.String([]byte("k"), []byte("v"), 0)
	if _, err := w.End(); err != nil {
		t.Fatal(err)
	}
	if err := a.Redis().FunctionLoad(ctx, libraryCode("one", "moved")).Err(); err != nil {
		t.Fatal(err)
	}
	operator := a.Admin()
	defer operator.Close()
	req := admin.ImportRequest{Name: "dump.rdb", Merge: true}
	if _, err := operator.Import(ctx, req, &file); err != nil {
		t.Fatal(err)
	}
	if reply := a.Redis().FCall(ctx, "moved", nil); reply.Val() != "two" {
		t.Errorf("got %v, want two", reply)
	}
}

// A full resynchronization and an abort remove the source's libraries and keep the cluster's own.
func TestLibrariesOfSourceAreRemoved(t *testing.T) {
	a, old, ctx := startActive(t), newServer(t, "--repl-diskless-sync", "yes"), t.Context()
	if err := errors.Join(
		a.Redis().FunctionLoad(ctx, libraryCode("own", "f")).Err(),
		old.FunctionLoad(ctx, libraryCode("deleted", "g")).Err(),
	); err != nil {
		t.Fatal(err)
	}
	own := content(t, a.Redis())
	if out, err := replctl(t, a, "import", "redis://"+old.addr); err != nil {
		t.Fatal(out, err)
	}

	old.kill()
	old.start() // empty
	if err := errors.Join(
		old.FunctionLoad(ctx, libraryCode("added", "h")).Err(),
		old.Set(ctx, "k", "v", 0).Err(),
	); err != nil {
		t.Fatal(err)
	}
	cluster.Until(t, time.Minute, func() error { return a.Redis().Get(ctx, "k").Err() })
	want := content(t, old.Client)
	maps.Copy(want, own)
	requireEqual(t, "after the resynchronization", content(t, a.Redis()), want)

	if out, err := replctl(t, a, "import", "--abort"); err != nil {
		t.Fatal(out, err)
	}
	requireEqual(t, "after the abort", content(t, a.Redis()), own)
}
