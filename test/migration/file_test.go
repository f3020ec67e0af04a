//go:build e2e

package migration

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
)

// TestFiles checks that an RDB file from Redis imports completely, and that Redis loads an exported
// file completely.
func TestFiles(t *testing.T) {
	ctx := context.Background()
	old := newServer(t)
	fill(t, old.Client, 3000)
	if err := old.Save(ctx).Err(); err != nil {
		t.Fatal(err)
	}
	want := content(t, old.Client)

	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b"), K: 1})
	a, b := c.Node("a"), c.Node("b")
	a.MustPromote()
	saved := filepath.Join(old.dir, "dump.rdb")
	if out, err := replctl(t, b, "import", "--check", saved); err != nil || !strings.Contains(out, "all of it can be imported") {
		t.Fatalf("%v\n%s", err, out)
	}
	if out, err := replctl(t, b, "import", saved); err != nil { // a standby forwards the request
		t.Fatal(out, err)
	}
	requireEqual(t, "imported", content(t, a.Redis()), want)
	if _, err := replctl(t, a, "import", saved); err == nil || !strings.Contains(err.Error(), "not empty") {
		t.Errorf("into a state that has keys: %v", err)
	}
	if err := a.Redis().Set(ctx, "number", "7", 0).Err(); err != nil {
		t.Fatal("after an import that was refused:", err)
	}
	if out, err := replctl(t, a, "import", "--merge", saved); err != nil {
		t.Fatal(out, err)
	}
	requireEqual(t, "imported twice", content(t, a.Redis()), want)
	a.Verify()

	if !strings.HasPrefix(old.version(), "7.0") { // see rdb.IsNonPortableStreamString
		a.Redis().Del(ctx, "edges")
		delete(want, "0 edges")
	}
	exported := filepath.Join(t.TempDir(), "out.rdb")
	if out, err := replctl(t, a, "export", exported); err != nil {
		t.Fatal(out, err)
	}
	if _, err := replctl(t, a, "export", exported); err == nil {
		t.Error("a file was replaced")
	}
	old.kill()
	if err := os.Rename(exported, saved); err != nil {
		t.Fatal(err)
	}
	old.start()
	requireEqual(t, "exported", content(t, old.Client), want)
	// Redis modifies the loaded structures in place.
	for _, c := range []*redis.Client{old.Client, a.Redis()} {
		if err := errors.Join(c.XTrimMaxLen(ctx, "stream", 2850).Err(), c.XDel(ctx, "stream", "777-1").Err(), c.Do(ctx, "XADD", "stream", "5000-1", "n", "1").Err()); err != nil {
			t.Fatal(err)
		}
	}
	requireEqual(t, "exported and changed", content(t, old.Client), content(t, a.Redis()))
}
