//go:build e2e

package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
	"repld/test/support/sharded"
	"repld/test/support/testenv"
)

// chunkedDocument has a counter in its first and in its last chunk.
var chunkedDocument = `{"first":0,"text":"` + strings.Repeat("x", 100_000) + `","last":0}`

// wantInReply requires a part of a reply or of an error.
func wantInReply(t *testing.T, c redis.UniversalClient, want string, command ...any) {
	t.Helper()
	if got := fmt.Sprint(c.Do(t.Context(), command...).Result()); !strings.Contains(got, want) {
		t.Fatalf("%.60q: %.300s, want %q", command, got, want)
	}
}

// Every node gives the answer of the active, even one that has not applied the switch.
func TestJSONIsUnknownUntilEnabled(t *testing.T) {
	t.Parallel()
	nodes := append(cluster.Hot("a", "b"), cluster.NodeSpec{Name: "c", Delay: time.Hour})
	c := cluster.Processes(t, cluster.Spec{Nodes: nodes, K: 1, Forward: true})
	c.Node("a").MustPromote()
	a, b := c.Node("a").Redis(), c.Node("b").Redis()
	everywhere := func(want string, command ...any) {
		t.Helper()
		for _, n := range c.Nodes() {
			wantInReply(t, n.Redis(), want, command...)
		}
	}
	requireUnknown := func() {
		t.Helper()
		everywhere("ERR unknown command 'JSON.GET'", "JSON.GET")
		everywhere("run CONFIG SET json-enabled yes", "JSON.SET", "doc", "$", "1")
		everywhere("Unknown Redis command", "EVAL", "return redis.call('JSON.GET')", 0)
		everywhere("[]", "MODULE", "LIST")
		everywhere("[]", "COMMAND", "LIST", "FILTERBY", "PATTERN", "json*")
	}
	requireUnknown()

	wantInReply(t, b, "OK", "CONFIG", "SET", "json-enabled", "yes")
	wantInReply(t, b, "ReJSON", "MODULE", "LIST")
	everywhere("wrong number of arguments", "JSON.GET")
	everywhere("OK", "JSON.SET", "doc", "$", chunkedDocument)
	everywhere("[doc]", "SCAN", 0, "TYPE", "ReJSON-RL")
	requireWholeDocuments(t, a)
	payload := a.Dump(t.Context(), "doc").Val()

	wantInReply(t, a, "1", "MOVE", "doc", 3)
	everywhere("database 3 has values of ReJSON", "CONFIG", "SET", "json-enabled", "no")
	wantInReply(t, a, "OK", "FLUSHALL")
	wantInReply(t, a, "yes", "CONFIG", "GET", "json-enabled")
	everywhere("OK", "CONFIG", "SET", "json-enabled", "no")
	requireUnknown()
	everywhere("run CONFIG SET json-enabled yes", "RESTORE", "doc", 0, payload)
}

// requireWholeDocuments reads a chunkedDocument while both of its counters are incremented (R7).
func requireWholeDocuments(t *testing.T, c *redis.Client) {
	const both, edits = "$['first','last']", 100
	var writer sync.WaitGroup
	defer writer.Wait()
	writer.Go(func() {
		for range edits {
			if err := c.Do(t.Context(), "JSON.NUMINCRBY", "doc", both, 1).Err(); err != nil {
				t.Error(err)
			}
		}
	})
	for first, last := 0, 0; first < edits && !t.Failed(); {
		text, err := c.Do(t.Context(), "JSON.GET", "doc", both).Text()
		if n, _ := fmt.Sscanf(text, "[%d,%d]", &first, &last); n != 2 || first != last {
			t.Errorf("a torn document: %s, %v", text, err)
		}
	}
}

func TestReshardCarriesDocuments(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	old := sharded.Start(t, sharded.Spec{Suspect: cluster.LenientSuspect})
	fresh := old.StartTarget(2)
	n := fresh.Groups[0].Active()
	shard := redis.NewClient(&redis.Options{
		Network: "unix", Addr: filepath.Join(filepath.Dir(n.Socket), "g1.sock"),
		Password: n.Redis().Options().Password, ReadTimeout: waitLong,
	})
	defer func() { _ = shard.Close() }()
	wantInReply(t, shard, "OK", "CONFIG", "SET", "json-enabled", "yes")
	expectReshard(t, fresh, "start", 5, "enable it in shop too")

	client := old.Groups[0].Active().Redis()
	wantInReply(t, client, "OK", "CONFIG", "SET", "json-enabled", "yes")
	keys := []string{"a", "b"} // of different shards
	for _, key := range keys {
		wantInReply(t, client, "OK", "JSON.MSET", key, "$", chunkedDocument, key+"-small", "$", "[1]")
	}
	expectReshard(t, fresh, "start", 0, "has caught up")
	for _, key := range keys {
		wantInReply(t, client, "OK", "JSON.SET", key, "$.first", chunkedDocument)
		wantInReply(t, client, "1", "JSON.DEL", key, "$.text")
	}
	expectReshard(t, fresh, "check", 0, "all slots are equal")
	expectReshard(t, fresh, "cut-over --max-pause 1m", 0, "cut-over complete")
	for _, key := range keys {
		wantInReply(t, fresh.Client("app"), `{"first":`+chunkedDocument+`,"last":0}`, "JSON.GET", key)
		wantInReply(t, fresh.Client("app"), "[2]", "JSON.ARRAPPEND", key+"-small", "$", 2)
	}
}
