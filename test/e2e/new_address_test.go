//go:build e2e

package e2e

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
)

// replctl runs a command beside the folder of init.
func (s *initCluster) replctl(node string, args ...string) string {
	s.t.Helper()
	args = append([]string{"--socket", s.socket(node), "--timeout", "30s"}, args...)
	cmd := exec.Command(cluster.Binary(s.t, "replctl"), args...)
	cmd.Dir = filepath.Dir(s.dir)
	out, err := cmd.CombinedOutput()
	if err != nil {
		s.t.Fatalf("replctl %q: %v\n%s", args, err, out)
	}
	return string(out)
}

func TestPrintedStepsMoveNodeAndItsClients(t *testing.T) {
	t.Parallel()
	s := newInitCluster(t, "a", "b", "c")
	for name := range s.hosts {
		s.start(name)
	}
	stays, moves := s.awaitFailoverReady()
	s.replctl(moves, "drain")
	s.nodes[moves].Kill()

	const host = "127.0.0.33"
	s.hosts[moves] = host
	// The active refuses the address until it has seen the node's connection end.
	cluster.Until(t, waitLong, func() error {
		return exec.Command(cluster.Binary(t, "replctl"), "--socket", s.socket(stays),
			"node", "set-address", moves, host+":"+s.ports["port"], "--plan").Run()
	})
	var out string
	for range 2 { // a repetition no longer knows the former host
		out = s.replctl(stays, "node", "set-address", moves, host+":"+s.ports["port"])
	}
	_, update, _ := strings.Cut(out, "\n  replctl ")
	out = s.replctl(stays, strings.Fields(update)...)
	if !strings.Contains(out, ".crt root@"+host) {
		t.Fatalf("the update does not say what to install:\n%s", out)
	}
	s.start(moves)
	s.replctl(stays, "wait", "--nodes")
	s.replctl(stays, "switchover", moves)

	connect := func(node string) *redis.Client {
		return redis.NewClient(&redis.Options{
			Addr: s.hosts[node] + ":" + s.ports["client-port"], TLSConfig: s.tls("app"),
			Username: "app", Password: s.password("app"),
		})
	}
	active, standby := connect(moves), connect(stays)
	defer active.Close()
	defer standby.Close()
	cluster.Until(t, waitLong, func() error {
		info, err := standby.Info(t.Context(), "replication").Result()
		if !strings.Contains(info, "master_host:"+host) {
			return fmt.Errorf("the standby says %q, %v", info, err)
		}
		return active.Set(t.Context(), "k", "v", 0).Err()
	})
}
