//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
)

// replicatedUser returns the credentials in a password file of replctl user.
func replicatedUser(t *testing.T, name, file string) harness.User {
	t.Helper()
	password, err := os.ReadFile(file)
	cluster.Must(t, err)
	return harness.User{Name: name, Password: strings.TrimSpace(string(password))}
}

// repeatReplctl repeats a command until it succeeds, as the manual says of replctl user.
func repeatReplctl(t *testing.T, n *cluster.Node, args ...string) (out string) {
	t.Helper()
	cluster.Until(t, waitLong, func() (err error) {
		out, err = n.Replctl(t.Context(), args...)
		return err
	})
	return out
}

func replctlFails(t *testing.T, n *cluster.Node, want string, args ...string) {
	t.Helper()
	if out, err := n.Replctl(t.Context(), args...); err == nil || !strings.Contains(out+err.Error(), want) {
		t.Fatalf("replctl %v: %v; want a failure with %q\n%s", args, err, want, out)
	}
}

// userLoad writes through each node's socket as one user, until it is stopped.
type userLoad struct {
	stop   func()
	writes map[string]*atomic.Int64 // by node
}

// startUserLoad fails the test if a node refuses the login or a command of the user.
func startUserLoad(t *testing.T, c *cluster.Cluster, u harness.User) userLoad {
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	l := userLoad{stop: func() { cancel(); clients.Wait() }, writes: map[string]*atomic.Int64{}}
	t.Cleanup(l.stop)
	for _, n := range c.Nodes() {
		client, writes := c.Connect(n.OverSocket(u)), new(atomic.Int64)
		l.writes[n.Name] = writes
		clients.Go(func() {
			defer client.Close()
			for pace := time.Tick(5 * time.Millisecond); ctx.Err() == nil; <-pace {
				if err := client.Incr(ctx, "count").Err(); err == nil {
					writes.Add(1)
				} else if redis.IsAuthError(err) || redis.IsPermissionError(err) {
					t.Errorf("node %s: %v", n.Name, err)
					return
				}
			}
		})
	}
	return l
}

// awaitWrites waits until each running node has served another write.
func (l userLoad) awaitWrites(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	for _, n := range c.Nodes() {
		before := l.writes[n.Name].Load()
		cluster.Until(t, waitLong, func() error {
			if n.Alive() && l.writes[n.Name].Load() == before {
				return fmt.Errorf("node %s serves no write", n.Name)
			}
			return nil
		})
	}
}

// The manual's rotation refuses no client although the active is killed, and a removal holds on a
// node that was frozen meanwhile.
// Security: SEC11.
func TestRotateAndRemoveUser(t *testing.T) {
	t.Parallel()
	c := cluster.Initialized(t, harness.Spec{})
	first, second := filepath.Join(t.TempDir(), "first"), filepath.Join(t.TempDir(), "second")
	active, status := c.WaitActive(0, waitLong)
	standby := c.Others(active.Name)[0]
	repeatReplctl(t, standby, "user", "add", "billing", "--password-file", first)
	old := startUserLoad(t, c, replicatedUser(t, "billing", first))
	old.awaitWrites(t, c)

	rotate := []string{"user", "rotate", "billing", "--password-file", second}
	repeatReplctl(t, standby, rotate...)
	billing := replicatedUser(t, "billing", second)
	load := startUserLoad(t, c, billing)
	replctlFails(t, standby, "with another password", append(rotate, "--finish")...)
	replctlFails(t, standby, "another password after this one", "user", "rotate", "billing", "--password-file", first, "--finish")
	active.Kill()
	old.awaitWrites(t, c)
	old.stop()
	// A node is down.
	replctlFails(t, standby, "no password was removed", append(rotate, "--finish")...)
	active.Start()
	repeatReplctl(t, standby, append(rotate, "--finish")...)
	replctlFails(t, standby, "has the current password", rotate...)
	load.awaitWrites(t, c)
	load.stop()

	next, _ := c.WaitActive(status.Epoch, waitLong)
	frozen := c.Others(next.Name)[0]
	var sessions []*redis.Client
	for _, n := range c.Nodes() {
		if err := c.Connect(n.OverSocket(replicatedUser(t, "billing", first))).Ping(t.Context()).Err(); !redis.IsAuthError(err) {
			t.Errorf("the old password on %s: %v", n.Name, err)
		}
		sessions = append(sessions, c.Connect(n.OverSocket(billing)))
		cluster.Must(t, sessions[len(sessions)-1].Ping(t.Context()).Err())
	}
	c.WaitHealthy()
	frozen.Pause()
	cluster.Until(t, waitLong, func() error {
		out, err := next.Replctl(t.Context(), "user", "remove", "billing")
		if err == nil || !strings.Contains(out+err.Error(), "node "+frozen.Name+" did not answer, so") {
			return errors.Join(err, fmt.Errorf("no failure that names the frozen node: %s", out))
		}
		return nil
	})
	frozen.Resume()
	for i, s := range sessions {
		if s.Ping(t.Context()).Err() == nil {
			t.Errorf("node %s serves the removed user", c.Nodes()[i].Name)
		}
	}
	repeatReplctl(t, next, "user", "remove", "app")
	for _, n := range c.Nodes() {
		if err := c.Connect(n.OverSocket(c.User("app"))).Ping(t.Context()).Err(); !redis.IsAuthError(err) {
			t.Errorf("the removed user of the ACL file on %s: %v", n.Name, err)
		}
	}
}

// replctl user changes all shards, reports where they differ, and makes them equal again.
func TestUsersOfShards(t *testing.T) {
	t.Parallel()
	c := cluster.Initialized(t, harness.Spec{Init: harness.Init{Shards: 2}})
	a, dir := c.Node("a"), t.TempDir()
	password, saved := filepath.Join(dir, "password"), filepath.Join(dir, "saved")
	repeatReplctl(t, a, "user", "add", "billing", "--password-file", password, "--group", "g1")
	replctlFails(t, a, "DIFFERENT between groups: billing", "user", "list")
	replctlFails(t, a, "the shards differ in the users billing", "doctor")
	if out := repeatReplctl(t, a, "user", "add", "billing", "--password-file", password); !strings.Contains(out, "g1: nothing needed to change") {
		t.Errorf("the repeated command says: %s", out)
	}
	replctlFails(t, a, "already exists", "user", "add", "billing", "--password-file", password, "--read-only")
	repeatReplctl(t, a, "user", "export", saved)

	repeatReplctl(t, a, "user", "set", "billing", "--rules", "off", "--group", "g2")
	repeatReplctl(t, a, "user", "adopt", "app", "--group", "g2")
	replctlFails(t, a, "DIFFERENT between groups: app, billing", "user", "list")
	repeatReplctl(t, a, "user", "import", saved, "--prune")
	if out := repeatReplctl(t, a, "user", "list"); strings.Count(out, "\n") != 3 || strings.Contains(out, "#") {
		t.Errorf("the list is:\n%s", out)
	}
	for _, g := range c.Groups {
		shard := a.OverSocket(replicatedUser(t, "billing", password))
		shard.Addr = filepath.Join(filepath.Dir(a.Socket), g.Name+".sock")
		cluster.Must(t, c.Connect(shard).Ping(t.Context()).Err())
	}
	repeatReplctl(t, a, "user", "remove", "app", "--use-file") // the import has removed it from g2
	rotate := []string{"user", "rotate", "app", "--password-file", filepath.Join(dir, "new")}
	replctlFails(t, a, "omit --group", append(rotate, "--group", "g1")...)
	repeatReplctl(t, a, rotate...)
	repeatReplctl(t, a, append(rotate, "--finish")...)
}
