//go:build e2e

package e2e

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
)

// TestGroups checks that each group has its own data, Sentinel name and metrics, and fails over
// independently. Nodes a and b each host one group, s is the standby for both, and all three host
// the default group. Groups of two data nodes need the policy shrink to fail over.
// Faults: M3 (directory moved during writes)
func TestGroups(t *testing.T) {
	spec, ports := pairAndWitness(), map[string]string{}
	spec.Nodes, spec.Sentinel, spec.Web = cluster.Hot("a", "b", "s"), true, true
	archive := t.TempDir()
	spec.ExtraConfig = func(n *cluster.Node) string {
		text := "objectives: {rto: 1m} # a drill that misses it is an alarm\narchive: {url: file://" + archive + "}\ngroups:\n- name: default\n"
		for _, g := range [][2]string{{"orders", "a"}, {"carts", "b"}} {
			ports[n.Name+g[0]] = cmp.Or(ports[n.Name+g[0]], cluster.FreeAddr(t))
			text += fmt.Sprintf("- {name: %s, nodes: [%s, s], client: {socket: %s, tcp: %q}}\n", g[0], g[1], n.GroupSocket(g[0]), ports[n.Name+g[0]])
		}
		return text
	}
	c := cluster.Processes(t, spec)
	orders, carts, s := c.Group("orders"), c.Group("carts"), c.Node("s")
	waitHealthy(t, s)
	expectReplctl(t, s, "group carts", "switchover", "--all", "--off", "s")
	waitHealthy(t, s)
	expectReplctl(t, s, "WOULD TAKE OVER", "status")
	expectReplctl(t, c.Node("b"), "group orders of cluster test", "status", "orders")
	expectReplctl(t, s, "!has default, orders, carts", "verify", "--group", "order")
	expectReplctl(t, s, `"carts": [`, "node", "list", "-o", "json")

	for _, name := range []string{"test", "orders", "carts"} {
		client := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: name, SentinelAddrs: []string{s.SentinelAddr}})
		defer client.Close()
		cluster.Until(t, time.Minute, func() error { return client.Ping(t.Context()).Err() })
		if fresh, err := client.SetNX(t.Context(), "whose", name, 0).Result(); !fresh {
			t.Fatalf("%s has another group's key, or: %v", name, err)
		}
	}
	for path, want := range map[string]int{"/groups/orders/active": 200, "/groups/carts/active": 503, "/groups/orders/": 200, "/groups/none/active": 404, "/readyz": 200} {
		cluster.Until(t, time.Minute, func() error { // a lease may lapse for a moment
			if got, _ := httpGet(t, c.Node("a"), path); got != want {
				return fmt.Errorf("%s: %d, want %d", path, got, want)
			}
			return nil
		})
	}
	if _, text := httpGet(t, c.Node("a"), "/metrics"); strings.Count(text, "\nrepld_epoch{") != 3 || !strings.Contains(text, `repld_group_up{cluster="test",group="carts",node="a"} 1`) {
		t.Errorf("metrics:\n%.2000s", text)
	}
	expectReplctl(t, s, "", "backup", "create", "--group", "orders")
	other := filepath.Join(c.Dir, "restored", "group-other") // must not block the restore
	if err := os.MkdirAll(other, 0o700); err != nil {
		t.Fatal(err)
	}
	expectReplctl(t, s, "", "restore", filepath.Dir(other), "--config", s.Config(), "--group", "orders", "--latest", "--as", "copy")
	if out, _ := replctl(t, s, "drill", "--group", "carts", "-o", "json"); !strings.Contains(out, `"node": "s"`) {
		// The drill's timing depends on the machine.
		t.Error("no drill")
	}

	expectReplctl(t, s, "group carts:", "pause")
	expectReplctl(t, s, "group carts:", "resume")
	expectReplctl(t, s, `orders`, "log", "grep", "whose", s.Dir, "--group", "orders")
	expectReplctl(t, s, "as a witness", "node", "add", "x", "--addr", "127.0.0.1:1", "--plan")
	expectReplctl(t, c.Node("a"), "!repeat the command on b or s", "node", "remove", "b", "--group", "carts")
	waitHealthy(t, s)

	// A group that loses its directory fails over and is reseeded. The process and its other groups
	// keep running.
	writers := cluster.StartWriters(t, orders, 4, orders.Node("s"))
	defer writers.Stop()
	writers.WaitAcked(100, time.Minute)
	before, _ := c.Node("a").Status()
	_, was := orders.WaitActive(0, time.Minute)
	if err := os.Rename(orders.Node("a").Dir, filepath.Join(c.Dir, "lost")); err != nil {
		t.Fatal(err)
	}
	next, _ := orders.WaitActive(was.Epoch, time.Minute, "a")
	writers.WaitAcked(100, time.Minute)
	writers.Stop()
	writers.Check(next)
	orders.Node("a").WaitCaughtUp(next, time.Minute)
	if after, err := c.Node("a").Status(); err != nil || !after.Started.Equal(before.Started) {
		t.Errorf("the default group was disturbed: %v", err)
	}

	waitHealthy(t, s)
	c.Node("b").Kill()
	next, _ = carts.WaitActive(0, time.Minute)
	if got, err := next.Redis().Get(t.Context(), "whose").Result(); got != "carts" {
		t.Errorf("carts has %q, %v", got, err)
	}

	// The replacement node takes the same role, data or witness, in each group.
	d := startJoiningNode(t, c, "d")
	for _, g := range []*cluster.Cluster{c, orders, carts} {
		cluster.Until(t, time.Minute, func() error { return g.Node("s").Redis().Set(t.Context(), "k", 1, 0).Err() })
	}
	expectReplctl(t, s, "in place of b", "node", "replace", "b", "d", "--addr", d.Addr)
	waitHealthy(t, d)
	for group, want := range map[string]string{"orders": admin.RoleWitness, "carts": admin.RoleStandby} {
		if got, err := c.Group(group).Node("d").Status(); got.Role != want {
			t.Errorf("d is %q in %s: %v", got.Role, group, err)
		}
	}
	d.Stop()
	expectReplctl(t, s, "group carts", "verify", d.Dir)
}

func httpGet(t testing.TB, n *cluster.Node, path string) (int, string) {
	t.Helper()
	resp, err := http.Get("http://" + n.Web + path)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text)
}

// withGroups returns a Spec.ExtraConfig function that configures this many groups, including the
// default group.
func withGroups(groups int) func(*cluster.Node) string {
	return func(n *cluster.Node) string {
		text := "groups:\n- name: default\n"
		for i := 1; i < groups; i++ {
			text += fmt.Sprintf("- {name: g%d, client: {socket: %s}}\n", i, n.GroupSocket(fmt.Sprint("g", i)))
		}
		return text
	}
}

// TestGroupIsAdded adds a second group with a rolling restart and checks that the existing data
// survives.
func TestGroupIsAdded(t *testing.T) {
	t.Parallel()
	c := cluster.Processes(t, threeDataNodes())
	active, _ := activeAndStandby(c)
	c.Spec.ExtraConfig = withGroups(2)
	for i, n := range c.Nodes() {
		n.Stop()
		n.Start()
		active, _ = activeAndStandby(c)
		write(t, active, fmt.Sprint("key", i))
	}
	waitHealthy(t, active)
	if n, err := active.Redis().DBSize(t.Context()).Result(); n != 3 {
		t.Errorf("%d keys, %v", n, err)
	}
	write(t, c.Group("g1").Node("a"), "key")
}

// TestGroupReopensOnSIGHUP checks that SIGHUP reopens a group from which the node was removed. The
// process exits once it is removed from all groups.
func TestGroupReopensOnSIGHUP(t *testing.T) {
	t.Parallel()
	spec := threeDataNodes()
	spec.ExtraConfig = withGroups(2)
	c := cluster.Processes(t, spec)
	a, b := c.Node("a"), c.Node("b")
	waitHealthy(t, a)
	expectReplctl(t, a, "", "switchover", "--all", "--off", "b")
	waitHealthy(t, a)
	was, err := b.Status()
	if err != nil {
		t.Fatal(err)
	}
	for _, reload := range []func() error{
		func() error { return syscall.Kill(was.PID, syscall.SIGHUP) },
		func() error {
			_, err := admin.Reload.Call(t.Context(), b.Admin(), admin.None{}, nil)
			return err
		},
	} {
		expectReplctl(t, a, "has left", "node", "remove", "b", "--group", "g1", "--without-failover")
		wipeAndReopen(t, c.Group("g1").Node("b"), reload)
		expectReplctl(t, a, "is a member", "node", "add", "b", "--group", "g1")
	}
	expectReplctl(t, a, "has left", "node", "remove", "b", "--without-failover")
	waitExited(t, b)
}

// TestGroupsQuiesce checks that idle groups quiesce and still fail over when the active is frozen
// or killed. The frozen node must not serve stale reads afterwards.
func TestGroupsQuiesce(t *testing.T) {
	spec := threeDataNodes()
	spec.ExtraConfig = func(n *cluster.Node) string {
		return fmt.Sprintf("groups:\n- {name: default, heartbeat: {doze: 2s}}\n- {name: g1, heartbeat: {doze: 2s}, client: {socket: %s}}\n", n.GroupSocket("g1"))
	}
	c := cluster.Processes(t, spec)
	dozing := func() (active *cluster.Node, st admin.NodeStatus) {
		cluster.Until(t, 2*time.Minute, func() error {
			if active, st = c.WaitActive(0, time.Minute); st.Failover.Lease != "dozing" {
				return fmt.Errorf("the lease of %s is %q", active.Name, st.Failover.Lease)
			}
			return nil
		})
		return active, st
	}
	first, _ := activeAndStandby(c)
	write(t, first, "early")

	old, was := dozing()
	old.Pause()
	next, _ := c.WaitActive(was.Epoch, time.Minute, old.Name)
	write(t, next, "late")
	old.Resume()
	if n, err := old.Redis().Exists(t.Context(), "late").Result(); err == nil && n == 0 {
		t.Error("the active that stood still answered by its own state")
	}

	activeAndStandby(c)
	old, was = dozing()
	old.Kill()
	next, _ = c.WaitActive(was.Epoch, time.Minute, old.Name)
	cluster.Until(t, time.Minute, func() error {
		n, err := next.Redis().Exists(t.Context(), "early", "late").Result()
		if err == nil && n != 2 {
			t.Fatalf("%d keys of 2", n)
		}
		return err
	})
}
