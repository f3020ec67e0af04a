//go:build e2e

package e2e

import (
	"crypto/tls"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
)

// TestInitCluster checks that the files from `replctl init` start a three-node cluster without
// edits, that it survives the loss of the active, and that the generated users can connect.
// Separate addresses stand in for machines.
func TestInitCluster(t *testing.T) {
	t.Parallel()
	s := newInitCluster(t, "a", "b", "c")
	var guides []string
	for name, host := range s.hosts {
		s.start(name)
		guides = append(guides, host+":"+s.ports["sentinel-port"])
	}
	client := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "shop", SentinelAddrs: guides, Username: "app", Password: s.password("app"), TLSConfig: s.tls("app")})
	defer client.Close()
	write := func(key string) {
		t.Helper()
		cluster.Until(t, time.Minute, func() error { return client.Set(t.Context(), key, key, 0).Err() })
	}
	write("before")
	ask := func(node, user string, secure *tls.Config, command ...any) string {
		c := redis.NewClient(&redis.Options{Addr: s.hosts[node] + ":" + s.ports["client-port"], Username: user, Password: s.password(user), TLSConfig: secure, MaxRetries: -1})
		defer c.Close()
		reply, err := c.Do(t.Context(), command...).Result()
		if err != nil {
			return err.Error()
		}
		return fmt.Sprint(reply)
	}
	active, _ := s.awaitFailoverReady()
	for _, x := range []struct {
		user    string
		command []any
		want    string
	}{
		{"app", []any{"EVAL", "return redis.call('get', KEYS[1])", 1, "before"}, "before"},
		{"app", []any{"FLUSHALL"}, "NOPERM"},
		{"app", []any{"FAILOVER"}, "NOPERM"},
		{"report", []any{"GET", "before"}, "before"},
		{"report", []any{"DEL", "before"}, "NOPERM"},
		{"report", []any{"CLIENT", "PAUSE", 1}, "NOPERM"},
	} {
		cluster.Until(t, time.Minute, func() error {
			if got := ask(active, x.user, s.tls(x.user), x.command...); !strings.HasPrefix(got, x.want) {
				return fmt.Errorf("%s: %v: %s, want %s", x.user, x.command, got, x.want)
			}
			return nil
		})
	}
	nameless := s.tls("app")
	nameless.Certificates = nil
	if got := ask(active, "app", nameless, "PING"); strings.Contains(got, "PONG") {
		t.Error("a client without a certificate is let in")
	}
	if err := s.nodes[active].Signal(syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	write("after")
	if got, err := client.Get(t.Context(), "before").Result(); err != nil || got != "before" {
		t.Fatalf("%q, %v", got, err)
	}
}
