//go:build e2e

package migration

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
)

// R24: no node serves a stalled import, and the import does not continue after it was undone.
func TestStalledImport(t *testing.T) {
	old, ctx := newServer(t), t.Context()
	fill(t, old.Client, 3000)
	if err := old.Save(ctx).Err(); err != nil {
		t.Fatal(err)
	}
	file, err := os.ReadFile(filepath.Join(old.dir, "dump.rdb"))
	if err != nil {
		t.Fatal(err)
	}
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b"), K: 1, StandbyReads: true})
	a, b := c.Node("a"), c.Node("b")
	a.MustPromote()
	body, upload := io.Pipe()
	defer func() { _ = upload.Close() }()
	result := make(chan error, 1)
	go func() {
		operator := a.Admin()
		defer operator.Close()
		_, err := operator.Import(ctx, admin.ImportRequest{Name: "dump.rdb"}, body)
		result <- errors.Join(err, body.Close())
	}()
	if _, err := upload.Write(file[:len(file)/2]); err != nil {
		t.Fatal(err, <-result)
	}
	for _, n := range c.Nodes() {
		cluster.Until(t, 20*time.Second, func() error {
			if reply := n.Redis().DBSize(ctx); !strings.Contains(reply.String(), "LOADING") {
				return fmt.Errorf("node %s answers %v", n.Name, reply)
			}
			return nil
		})
	}
	a.MustSwitchover("b")
	cluster.Until(t, time.Minute, func() error { return b.Redis().Set(ctx, "text", "mine", 0).Err() })
	want := content(t, b.Redis())
	if len(want) != 1 {
		t.Fatalf("%d keys and libraries after the undo and one write", len(want))
	}
	a.WaitCaughtUp(b, time.Minute)
	b.MustSwitchover("a")
	_, _ = upload.Write(file[len(file)/2:]) // the node may stop reading
	_ = upload.Close()
	if err := <-result; err == nil {
		t.Error("the import reports success")
	}
	requireEqual(t, "after the upload resumed", content(t, a.Redis()), want)
}

// R24: a source that has only a part of the data is refused with the cause.
func TestPartialSources(t *testing.T) {
	a := startActive(t)
	_, bus, _ := net.SplitHostPort(cluster.FreeAddr(t))
	shard := newServer(t, "--cluster-enabled", "yes", "--cluster-port", bus)
	master := newServer(t, "--appendonly", "yes")
	host, port, _ := net.SplitHostPort(master.addr)
	replica := newServer(t, "--replicaof", host, port, "--replica-read-only", "no")
	dir := filepath.Join(master.dir, "appendonlydir")
	for _, test := range []struct{ source, want string }{
		{"redis://" + shard.addr, "shard of a Redis Cluster"},
		{"redis://" + replica.addr, "writable replica"},
		{master.addr, "replctl import redis://" + master.addr},
		{filepath.Join(dir, "appendonly.aof.1.base.rdb"), "(AOF)"},
		{filepath.Join(dir, "appendonly.aof.1.incr.aof"), "(AOF)"},
	} {
		if _, err := replctl(t, a, "import", test.source); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("import %s: got %v, want %q", test.source, err, test.want)
		}
	}
}

// The stream of a replica continues in the database that its master selected before the snapshot.
func TestImportFromReplica(t *testing.T) {
	a, master, ctx := startActive(t), newServer(t), t.Context()
	host, port, _ := net.SplitHostPort(master.addr)
	replica := newServer(t, "--replicaof", host, port)
	set := func(db int, value string) {
		p := master.Pipeline()
		p.Do(ctx, "SELECT", db)
		p.Do(ctx, "SET", "k", value)
		p.Do(ctx, "SELECT", 0)
		p.Do(ctx, "WAIT", 1, 0)
		if _, err := p.Exec(ctx); err != nil {
			t.Fatal(err)
		}
	}
	set(0, "zero")
	set(3, "old")
	if out, err := replctl(t, a, "import", "redis://"+replica.addr); err != nil {
		t.Fatal(out, err)
	}
	set(3, "new")
	waitEqual(t, a.Redis(), master.Client)
}
