//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"repld/internal/archive"
	"repld/internal/kv/layout"
	"repld/test/support/cluster"
	"repld/test/support/proc/proctest"
	"repld/wal"
)

// TestGoldenRecordNotes reads the notes of channels and of a restore in the archive of 0.9.0.
func TestGoldenRecordNotes(t *testing.T) {
	t.Parallel()
	g := unpackGolden(t, "../golden/0925cbc1/")
	ar, err := archive.Open(t.Context(), archive.Options{URL: "file://" + g.dir + "/archive", Cluster: "golden", Group: "g1"})
	cluster.Must(t, err)
	chunks, err := ar.Chunks(t.Context())
	cluster.Must(t, err)
	var published []layout.Channel
	restores := 0
	readNotes := func(r wal.Record) error {
		channels, _, err := layout.ReadChannels(r)
		cluster.Must(t, err)
		published = append(published, channels...)
		origin, err := layout.ReadOrigin(r)
		if from := origin.Restored; from.Target > 0 && from.Target < from.Through && from.Through < r.LSN {
			restores++
		}
		return err
	}
	for _, c := range chunks {
		cluster.Must(t, ar.ReadChunk(t.Context(), c, func(f *wal.Frame) error { return f.Each(readNotes) }))
	}
	want := []layout.Channel{{Name: "news"}, {Name: "{b}orders", Shard: true}}
	if !slices.Equal(published, want) || restores == 0 {
		t.Errorf("the channels are %v, want %v; %d records name a restore", published, want, restores)
	}
}

// TestGoldenRedisServer starts this version in the directory of a repld redis-server of 0.9.0, and
// with only the AOF from it.
func TestGoldenRedisServer(t *testing.T) {
	t.Parallel()
	g := unpackGolden(t, "../golden/0925cbc1/")
	cluster.Must(t, os.CopyFS(filepath.Join(g.dir, "aof", "appendonlydir"), os.DirFS(filepath.Join(g.dir, "redis", "appendonlydir"))))
	for _, dir := range []string{"redis", "aof"} {
		server := g.command(cluster.Binary(t, "repld"), "redis-server", "--port", "0", "--unixsocket", "s", "--appendonly", "yes")
		server.Dir = filepath.Join(g.dir, dir)
		server.Env = os.Environ() // without the archive of the shards
		proctest.Start(t, server)
		cluster.Until(t, waitLong, func() error {
			cli := g.command("redis-cli", "-s", dir+"/s")
			cli.Stdin = strings.NewReader("DBSIZE\nSTRLEN saved\nLRANGE later 0 -1\n")
			if got, err := cli.CombinedOutput(); err != nil || string(got) != "2\n8892\nappended\n" {
				return fmt.Errorf("%s replies %q, %v", dir, got, err)
			}
			return nil
		})
	}
}
