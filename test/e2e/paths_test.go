//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
	"repld/wal"
)

// localStatus returns a node's own status from its admin socket.
func localStatus(ctx context.Context, socket string) (admin.NodeStatus, error) {
	c := admin.NewClient(socket)
	defer c.Close()
	s, err := c.Status(ctx, true)
	if err != nil {
		return admin.NodeStatus{}, err
	}
	return s.Nodes[0], nil
}

// TestTwoNetworks fails each of the active's two networks in turn. That must raise an alarm but
// cause no failover, and writes keep two copies. When both networks fail, another node takes over.
func TestTwoNetworks(t *testing.T) {
	names, dir, ctx := []string{"a", "b", "c"}, t.TempDir(), t.Context()
	machines := cluster.Machines(t, names...)
	text := "cluster: shop\ninsecure: true\nlisten: ':7600'\nfailover: {mode: automatic, lease: 2s}\nheartbeat: {suspect: 4s}\npeers:\n"
	for _, name := range names {
		text += fmt.Sprintf("  - {name: %s, addr: [%s:7600, %s:7600]}\n", name, machines.Host(name).IP, machines.Host(name).SecondIP)
	}
	config := filepath.Join(dir, "repld.yml")
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		s := &vipHost{Host: machines.Host(name), t: t, dir: dir}
		defer s.run("repld", "--config", config, "--node", name, "--data", filepath.Join(dir, name)).Kill()
	}
	socket := func(name string) string { return filepath.Join(dir, name, "admin.sock") }
	activeAbove := func(epoch wal.Epoch) (s admin.NodeStatus) {
		cluster.Until(t, waitLong, func() error {
			for _, name := range names {
				if s, _ = localStatus(ctx, socket(name)); s.Role == "active" && s.Epoch > epoch {
					return nil
				}
			}
			return errors.New("no node takes over")
		})
		return s
	}
	waitFailoverReady(t, socket("a"))
	first := activeAbove(0)
	host := machines.Host(first.Node)
	client := redis.NewClient(&redis.Options{Network: "unix", Addr: filepath.Join(dir, first.Node, "client.sock"), MaxRetries: -1, ReadTimeout: waitLong})
	defer client.Close()
	for network := range 2 {
		cluster.Must(t, host.Unplug(network))
		began := time.Now()
		if err := client.Incr(ctx, "n").Err(); err != nil {
			t.Fatalf("without network %d: %v", network, err)
		}
		t.Logf("without network %d a write took %v", network, time.Since(began))
		cluster.Until(t, waitLong, func() error {
			s, err := localStatus(ctx, socket(first.Node))
			if !strings.Contains(fmt.Sprint(s.Alarms), fmt.Sprint("does not answer at 10.77.", network)) {
				return fmt.Errorf("alarms %v, %v", s.Alarms, err)
			}
			return nil
		})
		cluster.Must(t, host.Plug(network))
		waitFailoverReady(t, socket(first.Node))
	}
	if now := activeAbove(0); now.Epoch != first.Epoch {
		t.Errorf("epoch %d, was %d", now.Epoch, first.Epoch)
	}
	cluster.Must(t, host.Unplug(0))
	cluster.Must(t, host.Unplug(1))
	activeAbove(first.Epoch)
}
