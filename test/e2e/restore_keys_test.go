//go:build e2e

package e2e

import (
	"encoding/json"
	"testing"
	"time"

	"repld/internal/recovery"
	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
)

// R37: each refusal and result of restore --keys prints a command that works.
func TestRestoreKeysPrintsItsNextStep(t *testing.T) {
	t.Parallel()
	c := newUndoCluster(t, harness.Spec{Nodes: harness.Hot("a")}, nil)
	n := c.active()
	c.do("MSET", "user:1", 1, "user:2", 1, "user:3", 1, "a,b", 1)
	c.do("RPUSH", "user:queue", "job")
	c.do("DEL", "user:1")
	<-time.After(recovery.BurstPause + time.Second)
	c.do("DEL", "user:2", "user:3", "user:queue", "a,b")
	c.do("SET", "user:3", "new")

	const restore = "replctl restore --keys 'user:*' --keys a,b "
	for _, flags := range []string{
		"", "--latest", "--to-time 1s --in-place", "--to-time 1s --db 16", "--to-time 1s user:2",
		"--to-time 2999-01-01T00:00:00Z", "--to-lsn 9999", "--before CLEAR", "--to-time 1s --resume 4",
	} {
		c.shell(n, restore+flags, 2)
	}
	c.find(c.shell(n, restore+"--before 'DEL user:*' --since 1h --plan", 0), "WARNING: the matches")
	refusal := c.shell(n, restore+"--before 'DEL user:*' --plan", 5)
	plan := c.shell(n, c.find(refusal, printedRestore), 0)
	c.find(plan, `(?s)would restore 3 missing keys.*user: +0 +list +1 .*differs +0 +"user:3".*ON PURPOSE`)
	out := c.shell(n, c.find(plan, printedRestore), 3)
	c.expect("[<nil> 1 new 1]", "MGET", "user:1", "user:2", "user:3", "a,b")

	c.expect("job", "LPOP", "user:queue")
	n.Restart()
	c.active()
	resume := c.find(out, `resume it with:\n(.*)`)
	var result struct {
		Groups []struct{ Deleted, Restored int }
	}
	cluster.Must(t, json.Unmarshal([]byte(c.shell(n, resume+" -o json 2>/dev/null", 3)), &result))
	if g := result.Groups[0]; g.Deleted != 1 || g.Restored != 0 {
		t.Errorf("the resumed run: %+v", g)
	}

	c.find(c.shell(n, c.find(out, printedRestore), 0), "would replace 1 key")
	out = c.shell(n, c.find(c.shell(n, resume+" --replace", 5), printedRestore), 0)
	c.expect("1", "GET", "user:3")
	c.expect("0", "EXISTS", "user:queue")
	c.shell(n, c.find(c.shell(n, c.find(out, `it is possible until .*\n(.*)`), 0), printedRestore), 0)
	c.expect("new", "GET", "user:3")

	c.do("FLUSHALL")
	plan = c.shell(n, c.find(c.shell(n, resume, 5), printedRestore), 0)
	c.find(c.shell(n, c.find(plan, printedRestore), 3), `outdated +0 +"user:3"`) // it was "new"
	c.expect("4", "DBSIZE")
	c.shell(n, "replctl restore --keys 'usr:*' --before CLEAR", 3)
}

// R37: a key that is written during a gradual deletion is listed, with a way to its last value.
func TestRestoreKeysNamesOutdatedKeys(t *testing.T) {
	t.Parallel()
	c := newUndoCluster(t, harness.Spec{Nodes: harness.Hot("a")}, nil)
	n := c.active()
	gradual := n.Redis().Pipeline()
	gradual.MSet(t.Context(), "k1", 1, "k2", 1, "k3", 1)
	gradual.Del(t.Context(), "k1")
	gradual.Incr(t.Context(), "k2")
	gradual.Del(t.Context(), "k2", "k3")
	_, err := gradual.Exec(t.Context())
	cluster.Must(t, err)
	out := c.shell(n, "replctl restore --keys 'k*' --before 'DEL k*'", 3)
	plan := c.shell(n, c.find(out, `of that key, run: (replctl .*)`), 0)
	c.shell(n, c.find(plan, printedRestore), 0)
	c.expect("[1 2 1]", "MGET", "k1", "k2", "k3")
}

// R37: the command of a plan with --replace overwrites only what the plan has listed.
func TestRestoreKeysKeepsWritesAfterPlan(t *testing.T) {
	t.Parallel()
	c := newUndoCluster(t, harness.Spec{Nodes: harness.Hot("a")}, nil)
	n := c.active()
	c.do("MSET", "k1", "old", "k2", "old", "k3", "old")
	c.do("DEL", "k1")
	c.do("SET", "k2", "listed")
	plan := c.shell(n, "replctl restore --keys 'k*' --before 'DEL k*' --replace --plan", 0)
	c.do("SET", "k3", "later")
	c.shell(n, c.find(plan, `exactly this, run:\n(.*)`), 3)
	c.expect("[old old later]", "MGET", "k1", "k2", "k3")
}
