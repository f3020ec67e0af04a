//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
)

// Data of c37610b stays readable for that release until the upgrade is finalized. It is then
// converted, although the active is killed in the middle, and that release refuses it by name.
func TestFinalizeUpgrade(t *testing.T) {
	t.Parallel()
	old, current := cluster.Released(t, "c37610b"), cluster.Binary(t, "repld")
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b"), K: 1})
	a, b := c.Node("a"), c.Node("b")
	reinstall(c, map[string]string{"a": old, "b": old})
	a.MustPromote()
	const boards = 40
	for i := range boards {
		wantReply(t, a, "1500", "EVAL", "for i = 1, 1500 do redis.call('zadd', KEYS[1], i, i) end return 1500", 1, fmt.Sprint("board", i))
	}
	wantReply(t, a, "OK", "SET", "uploaded", strings.Repeat("u", 2<<20))
	wantReply(t, a, "100001", "SETRANGE", "inline", 100_000, "i")
	replace := func(n, active *cluster.Node, bin string) {
		n.Stop()
		n.Upgrade(bin)
		n.Start()
		c.WaitMeshed()
		n.WaitCaughtUp(active, waitLong)
	}

	replace(b, a, current)
	finalizeIsRefused(t, b, "node a runs an older version")
	a.MustSwitchover("b")
	finalizeIsRefused(t, b, "node a runs an older version")
	replace(a, b, current)
	wantReply(t, b, "100002", "APPEND", "inline", "2")
	wantReply(t, b, "1", "COPY", "uploaded", "copy")
	wantReply(t, b, "1", "ZADD", "board0", 2000, "late")
	expectReplctl(t, a, "nothing was changed", "upgrade", "finalize", "--plan")
	if out, _ := replctl(t, a, "status"); !strings.Contains(out, "replctl upgrade finalize") {
		t.Errorf("the status does not mention the upgrade:\n%s", out)
	}
	replace(a, b, old)
	b.Verify()
	a.Stop()
	finalizeIsRefused(t, b, "node a is not connected")
	a.Upgrade(current)
	a.Start()
	a.WaitCaughtUp(b, waitLong)

	expectReplctl(t, a, "now has version 6", "upgrade", "finalize")
	awaitFormat(t, b, func(f admin.FormatStatus) bool {
		if len(f.Converting) > 0 && f.Converting[0].Percent > 0 {
			return true
		}
		a.Resume() // the conversion advances only while the standby runs
		_, _ = a.Status()
		a.Pause()
		return false
	})
	b.Kill()
	a.Resume()
	b.Start()
	c.WaitMeshed()
	a.MustPromote()
	awaitFormat(t, a, func(f admin.FormatStatus) bool { return f.Version == 6 && len(f.Converting) == 0 })
	expectReplctl(t, a, "already has version 6", "upgrade", "finalize")
	for i := range boards {
		wantReply(t, a, fmt.Sprint(37*i), "ZRANK", fmt.Sprint("board", i), 37*i+1)
	}
	wantReply(t, a, "100003", "APPEND", "inline", "3")
	wantReply(t, a, "\x00i23", "GETRANGE", "inline", -4, -1)
	wantReply(t, a, "2097152", "SETRANGE", "uploaded", 65535, "33")
	wantReply(t, a, "u33u", "GETRANGE", "uploaded", 65534, 65537)
	a.Verify()

	b.Stop()
	b.Upgrade(old)
	if err := b.TryStart(); err != nil {
		t.Fatal(err)
	}
	awaitLogLine(t, c, b, "unknown state format: version 6")
	waitExited(t, b)
	b.Upgrade(current)
	b.Start()
	a.Verify()
}

// A new cluster starts at the highest state version that all of its nodes can read.
func TestVersionOfNewCluster(t *testing.T) {
	t.Parallel()
	old := cluster.Released(t, "c37610b")
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b"), K: 1})
	a, b := c.Node("a"), c.Node("b")
	startsAt := func(version int) {
		a.MustPromote()
		wantReply(t, a, "0", "SETBIT", "bits", 1_000_000, 1)
		wantReply(t, a, "1", "SADD", "set", "member")
		awaitFormat(t, a, func(f admin.FormatStatus) bool { return f.Version == version })
		a.Verify()
	}
	startsAt(6)
	b.Kill()
	b.Wipe()
	b.Upgrade(old)
	b.Start()
	awaitLogLine(t, c, a, "upgrade repld on that node")

	reinstall(c, map[string]string{"a": cluster.Binary(t, "repld"), "b": old})
	startsAt(2)
	reinstall(c, map[string]string{"a": cluster.Binary(t, "repld"), "b": cluster.Released(t, "6c6602c3")})
	startsAt(3)
}

// Until the upgrade from 6c6602c3 is finalized, that release can follow a large trim and take over.
// Afterwards a trim writes a removed range, which a successor respects.
func TestFinalizeUpgradeFromVersion3(t *testing.T) {
	t.Parallel()
	old, current := cluster.Released(t, "6c6602c3"), cluster.Binary(t, "repld")
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b"), K: 1})
	a, b := c.Node("a"), c.Node("b")
	reinstall(c, map[string]string{"a": old, "b": old})
	a.MustPromote()
	const fill = "for i = ARGV[1] + 1, ARGV[1] + 2000 do redis.call('zadd', 'z', i, i) end return 1"
	for filled := 0; filled < 40000; filled += 2000 { // one script could reach its time limit
		wantReply(t, a, "1", "EVAL", fill, 0, filled)
	}
	upgrade := func(n, active *cluster.Node) {
		n.Stop()
		n.Upgrade(current)
		n.Start()
		c.WaitMeshed()
		n.WaitCaughtUp(active, waitLong)
	}
	upgrade(b, a)
	a.MustSwitchover("b")
	finalizeIsRefused(t, b, "node a runs an older version")
	wantReply(t, b, "5000", "ZREMRANGEBYSCORE", "z", 1, 5000)
	b.MustSwitchover("a")
	wantReply(t, a, "0", "ZRANK", "z", 5001)
	a.MustSwitchover("b")
	upgrade(a, b)
	expectReplctl(t, a, "now has version 6", "upgrade", "finalize")

	wantReply(t, b, "30000", "ZREMRANGEBYSCORE", "z", 6001, 36000)
	wantReply(t, b, "1", "ZADD", "z", 30000, 30000)
	b.MustSwitchover("a")
	wantReply(t, a, "[6000 30000 36001]", "ZRANGE", "z", 999, 1001)
	a.Verify()
	expectReplctl(t, a, "compacted the state of b", "compact", "b")
	wantReply(t, a, "5001", "ZCARD", "z")
}

// reinstall starts all nodes again without data, each with its own binary.
func reinstall(c *cluster.Cluster, binaries map[string]string) {
	for _, n := range c.Nodes() {
		n.Kill()
	}
	for _, n := range c.Nodes() {
		n.Wipe()
		n.Upgrade(binaries[n.Name])
		n.Start()
	}
	c.WaitMeshed()
}

func wantReply(t *testing.T, n *cluster.Node, want string, command ...any) {
	t.Helper()
	if got, err := n.Redis().Do(t.Context(), command...).Result(); err != nil || fmt.Sprint(got) != want {
		t.Fatalf("%v: %v, %v; want %q", command[:2], got, err, want)
	}
}

func finalizeIsRefused(t *testing.T, n *cluster.Node, reason string) {
	t.Helper()
	cluster.Until(t, waitLong, func() error {
		out, err := replctl(t, n, "upgrade", "finalize")
		if err == nil {
			t.Fatalf("the upgrade is finalized although %s", reason)
		}
		if !strings.Contains(out, reason) {
			return fmt.Errorf("the refusal does not say that %s: %w\n%s", reason, err, out)
		}
		return nil
	})
}

func awaitFormat(t *testing.T, active *cluster.Node, ok func(admin.FormatStatus) bool) {
	t.Helper()
	cluster.Until(t, waitLong, func() error {
		s, err := active.Status()
		if err == nil && (s.Format == nil || !ok(*s.Format)) {
			return fmt.Errorf("node %s reports the format %+v", active.Name, s.Format)
		}
		return err
	})
}

func awaitLogLine(t *testing.T, c *cluster.Cluster, n *cluster.Node, text string) {
	t.Helper()
	cluster.Until(t, waitLong, func() error {
		log, err := os.ReadFile(filepath.Join(c.Dir, n.Name+".log"))
		if err == nil && !strings.Contains(string(log), text) {
			return fmt.Errorf("node %s has not logged %q", n.Name, text)
		}
		return err
	})
}
