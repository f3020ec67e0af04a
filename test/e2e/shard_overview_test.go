//go:build e2e

package e2e

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
)

// The overview of a sharded cluster has the health, keys and load of a shard that runs only on
// other machines.
func TestShardOverview(t *testing.T) {
	t.Parallel()
	web := cluster.FreeAddr(t)
	c := cluster.Initialized(t, harness.Spec{Nodes: harness.Hot("a", "b", "c", "d"), Init: harness.Init{
		Shards: 2,
		Settings: func(n *harness.Node) harness.Settings {
			s := harness.Settings{"heartbeat.suspect": cluster.LenientSuspect.String()}
			if n.Name == "d" { // not a member of g1
				s["admin.http"] = web
			}
			return s
		},
	}})
	var members []*redis.Client
	for _, name := range []string{"a", "b", "c"} {
		members = append(members, c.Connect(c.Node(name).OverTLS(c.User("app"))))
	}
	tags := regexp.MustCompile(`(?s)^.*<main>|(\s|<[^>]*>)+`)
	want := regexp.MustCompile(`All 2 shards serve.* g1 0-8191 serving (active |standby ){3}[0-9.,]+ 1 g2 .* Memory [0-9.]+ .iB`)
	cluster.Until(t, time.Minute, func() error {
		for _, client := range members {
			_ = client.Set(t.Context(), "b", 1, 0).Err() // slot 3300; standbys redirect
		}
		r, err := http.Get("http://" + web)
		if err != nil {
			return err
		}
		defer r.Body.Close()
		page, err := io.ReadAll(r.Body)
		if text := tags.ReplaceAllString(string(page), " "); !want.MatchString(text) {
			return fmt.Errorf("the page says: %s", text)
		}
		return err
	})
}
