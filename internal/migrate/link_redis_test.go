//go:build integration

package migrate

import (
	"fmt"
	"testing"

	"repld/internal/redis/rdbconv"
)

// Redis disconnects a replica that is silent for repl-timeout, even if it is still loading.
func TestLinkSurvivesSlowLoad(t *testing.T) {
	g := newMigration(newModel(t), startRedis(t))
	g.send("CONFIG", "SET", "repl-timeout", 3)
	g.send("CONFIG", "SET", "repl-diskless-sync", "yes")
	g.send("CONFIG", "SET", "repl-diskless-sync-delay", 0)
	loader := g.a.o.Loader
	g.a.o.Loader = func() *rdbconv.Loader { // the load starts after this call
		await(t, "acknowledgments during the load", func() bool {
			info := g.redis.InfoMap(t.Context(), "all")
			if info.Item("Replication", "connected_slaves") == "0" {
				t.Error("Redis has closed the link")
			}
			const handshake = 2
			var calls int
			_, _ = fmt.Sscanf(info.Item("Commandstats", "cmdstat_replconf"), "calls=%d", &calls)
			return calls >= handshake+2
		})
		return loader()
	}
	g.follow()
	g.send("SET", "later", 1)
	await(t, "both keys", func() bool { return g.keys()[0] == 2 })
}

// A permanent error does not stop a later import that another node has begun.
func TestLinkResumesInNewTerm(t *testing.T) {
	g := newMigration(newModel(t), startRedis(t))
	stop := g.follow()
	g.send("LPUSH", "list", 1) // the model has no lists
	await(t, "the import to stop", g.a.state.broken.Load)
	stop()

	g.promote(g.b)
	if _, err := g.b.Abort(t.Context(), AbortOptions{}, quiet); err != nil {
		t.Fatal(err)
	}
	g.send("DEL", "list")
	if err := g.b.StartLiveImport(t.Context(), g.source, ""); err != nil {
		t.Fatal(err)
	}

	g.promote(g.a)
	if s, err := g.a.Status(t.Context()); err != nil || s.Problem != "" {
		t.Fatalf("the new import has the problem %q, %v", s.Problem, err)
	}
	g.run(g.a)
	await(t, "the new import to load", g.a.state.linked.Load)
}
