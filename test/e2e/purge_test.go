//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/marked"
	"repld/test/support/sharded"
)

// markedSite is a sharded cluster in which values with the marker have been deleted.
type markedSite struct {
	*undoCluster
	shards *sharded.Cluster
}

func (s markedSite) operator(g *sharded.Group) *redis.Client {
	user, err := s.Operator()
	cluster.Must(s.t, err)
	user.TLS = s.User("app").TLS
	active := g.Active()
	endpoint := active.OverTLS(user)
	endpoint.Addr = g.Addr(active)
	return s.Connect(endpoint)
}

func (s markedSite) send(g *sharded.Group, commands ...[]string) {
	client := s.operator(g)
	for _, words := range commands {
		var args []any
		for _, word := range words {
			args = append(args, word)
		}
		cluster.Must(s.t, client.Do(s.t.Context(), args...).Err())
	}
}

func (s markedSite) expectMarkerIn(dir string, want bool) {
	s.t.Helper()
	if files, err := marked.Files(vfs.Default, dir); err != nil || (files != nil) != want {
		s.t.Errorf("%s has the marker in %v: %v", dir, files, err)
	}
}

func (s markedSite) expectMarkerOnNodes(want bool) {
	s.t.Helper()
	for _, n := range s.Nodes() {
		s.expectMarkerIn(n.Dir, want)
	}
	for _, g := range s.shards.Groups {
		status, err := g.Active().ForGroup(g.Name).Status(s.t.Context())
		cluster.Must(s.t, err)
		feed, err := s.operator(g).Do(s.t.Context(), "XREAD", "COUNT", 5000, "STREAMS", "repld:log", uint64(status.Start.LSN+1)).Result()
		if err != nil || strings.Contains(fmt.Sprint(feed), marked.Marker) != want {
			s.t.Errorf("the feed of %s: %.200s, %v", g.Name, fmt.Sprint(feed), err)
		}
	}
}

// R38: the commands of the guide erase deleted values from all nodes and the archive under load,
// and a lost site can still be restored.
func TestPurgeOfShardsUnderLoad(t *testing.T) {
	t.Parallel()
	c := sharded.Start(t, sharded.Spec{
		Shards: 2, Archive: true, Suspect: cluster.LenientSuspect,
		Settings: func(*harness.Node) harness.Settings { return harness.Settings{"wal.segment_size": "1MiB"} },
	})
	s, a := markedSite{&undoCluster{c.Cluster, t}, c}, c.Node("a")
	app, writer := c.Client("app"), cluster.NewWriter()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var load sync.WaitGroup
	load.Go(func() { writer.Run(ctx, app, 2*time.Millisecond) })
	for _, g := range c.Groups {
		writes, deletions := marked.Commands("{" + g.Key("tag") + "}")
		s.send(g, []string{"CONFIG", "SET", "json-enabled", "yes"})
		s.send(g, writes...)
		s.shell(a, "replctl backup create --group "+g.Name+" && replctl checkpoints --create --group "+g.Name, 0)
		s.send(g, deletions...)
	}
	guide, archive := sections(t, "erase.md"), strings.TrimPrefix(c.ArchiveURL(), "file://")
	s.find(s.shell(a, guide[1].next(), 0), `(?s)change feed.*a drops its checkpoint`)
	s.find(s.shell(a, "replctl purge", 5), "add --force")
	s.expectMarkerOnNodes(true)

	out := s.shell(a, guide[1].next(), 3) // retention keeps the manual backups
	s.find(out, "NO END DATE")
	s.expectMarkerOnNodes(false)
	s.expectMarkerIn(archive, true)
	s.find(s.shell(a, "replctl events", 0), `ok=false .*purged=\S+ .*remains=1 .*verb=purge `)
	for _, plan := range regexp.MustCompile(`replctl backup expire .*`).FindAllString(out, -1) {
		s.shell(a, plan+" && "+strings.Replace(plan, " --plan", "", 1), 0)
	}
	s.expectMarkerIn(archive, false)
	s.shell(a, "replctl user export "+filepath.Join(t.TempDir(), "users"), 0)
	s.find(s.shell(a, "replctl events --kind audit", 0), `(?s)verb=backup/expire .*verb=users/export `)

	stop()
	load.Wait()
	cluster.Must(t, harness.StopTogether(c.Running()...))
	for _, n := range s.Nodes() {
		n.Wipe()
		s.shell(n, "replctl restore "+n.Dir+" --whole-cluster --latest", 0)
	}
	for _, n := range s.Nodes() {
		cluster.Must(t, n.Launch())
	}
	s.shell(a, "replctl wait --nodes", 0)
	missing := writer.Progress().Missing(func(keys []string) (values []any) {
		cluster.Until(t, time.Minute, func() (err error) {
			values, err = cluster.GetEach(t.Context(), app, keys)
			return err
		})
		return values
	})
	if missing != nil {
		t.Errorf("the restored site lacks %v", missing)
	}
}
