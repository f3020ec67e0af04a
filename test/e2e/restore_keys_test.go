//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"repld/internal/recovery"
	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/sharded"
	"repld/test/support/testenv"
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
		"--to-time 1s --through 4", "--before 'DEL user:*' --until 1s", "--before 'DEL user:*' --through 1",
		"--before 'DEL user:*' --through 0",
	} {
		c.shell(n, restore+flags, 2)
	}
	c.find(c.shell(n, restore+"--before 'DEL user:*' --until 0s --since 1h --plan", 0), `--through \d+ --resume`)
	c.find(c.shell(n, restore+"--before 'DEL user:*' --since 1h --plan", 0), "WARNING: the matches")
	refusal := c.shell(n, restore+"--before 'DEL user:*' --plan", 5)
	since := c.find(refusal, `(?s)FROM.*\n(\d\S+) .*with --since TIME`)
	plan := c.shell(n, restore+"--before 'DEL user:*' --routine --plan --since "+since, 0)
	c.find(plan, `(?s)would restore 3 missing keys.*user: +0 +list +1 .*differs +0 +"user:3"`)
	out := c.shell(n, c.find(plan, printedRestore), 3)
	c.expect("[<nil> 1 new 1]", "MGET", "user:1", "user:2", "user:3", "a,b")

	c.expect("job", "LPOP", "user:queue")
	n.Restart()
	c.active()
	resume := c.find(out, `resume it with:\n(.*)`)
	var result struct {
		Groups []struct{ Returned, Restored int }
	}
	cluster.Must(t, json.Unmarshal([]byte(c.shell(n, resume+" -o json 2>/dev/null", 3)), &result))
	if g := result.Groups[0]; g.Returned != 3 || g.Restored != 0 {
		t.Errorf("the resumed run: %+v", g)
	}

	c.find(c.shell(n, c.find(out, printedRestore), 0), "would replace 1 key, and DISCARD 1 present value")
	out = c.shell(n, c.find(c.shell(n, resume+" --replace", 5), printedRestore), 0)
	c.expect("1", "GET", "user:3")
	c.expect("0", "EXISTS", "user:queue")
	c.shell(n, c.find(c.shell(n, c.find(out, `it is possible until .*\n(.*)`), 0), printedRestore), 0)
	c.expect("new", "GET", "user:3")

	c.do("FLUSHALL")
	plan = c.shell(n, c.find(c.shell(n, resume, 5), printedRestore), 0)
	withoutRoutine := strings.Replace(c.find(plan, printedRestore), " --routine", "", 1)
	out = c.shell(n, withoutRoutine, 3)
	c.find(out, `missed +0 +"user:3"`)
	c.shell(n, c.find(c.shell(n, c.find(out, printedRestore), 0), printedRestore), 0)
	c.expect("[1 new 1]", "MGET", "user:2", "user:3", "a,b")
	c.expect("3", "DBSIZE")
	c.find(c.shell(n, "replctl restore --keys 'usr:*' --before CLEAR --plan", 3), `NONE MATCHES\s+nothing was changed; check`)
}

// R37: the printed commands lead on from a queue in use, a deletion that goes on, and a relative
// time that has moved.
func TestRestoreKeysLeadsOnFromIncompleteRun(t *testing.T) {
	t.Parallel()
	c := newUndoCluster(t, harness.Spec{Nodes: harness.Hot("a")}, nil)
	n := c.active()
	c.do("RPUSH", "idle", "job")
	c.do("RPUSH", "busy", "job")
	c.do("FLUSHALL")
	plan := c.shell(n, "replctl restore --keys '*' --before FLUSHDB --since 1d --plan", 0)
	c.find(plan, `(?s)first: LSN.*last: +LSN.*CANNOT REPAIR.*PAUSE THE PRODUCERS`)
	c.do("RPUSH", "busy", "new")
	c.do("LPOP", "busy")
	out := c.shell(n, c.find(plan, printedRestore), 3)
	c.find(out, `deleted +0 +"busy"`)
	c.expect("job", "LPOP", "idle")
	out = c.shell(n, c.find(c.shell(n, c.find(out, printedRestore), 0), printedRestore), 3)
	c.find(out, `outdated +0 +"busy"`)
	c.expect("[busy]", "KEYS", "*")

	c.do("MSET", "k1", 1, "k2", 1)
	c.shell(n, "replctl restore --keys 'k*' --to-time 0s --plan", 0)
	c.do("DEL", "k1")
	refusal := c.shell(n, "replctl restore --keys 'k*' --to-time 0s", 5)
	c.shell(n, "replctl restore --keys k2 --to-time 0s", 0) // the plan is for other keys
	c.find(c.shell(n, c.find(refusal, `what the plan has shown, run: (.*--resume.*)`), 3), `deleted +0 +"k1"`)
	c.shell(n, c.find(refusal, `shown, run: (.*) --resume`), 0)
	c.expect("1", "GET", "k1")

	c.do("MSET", "j1", 1, "j2", 1)
	c.do("DEL", "j1")
	deleted := time.Now()
	plan = c.shell(n, "replctl restore --keys 'j*' --before 'UNLINK j*' --plan", 0)
	c.do("DEL", "j2")
	if time.Since(deleted) < recovery.BurstPause/2 { // a slow machine makes two series
		out = c.shell(n, c.find(plan, printedRestore), 3)
		c.shell(n, c.find(c.shell(n, c.find(out, printedRestore), 0), printedRestore), 0)
		c.expect("[1 1]", "MGET", "j1", "j2")
	}
}

// R37: the printed command makes keys whole that a loop has cut, or has deleted in steps.
func TestRestoreKeysLeadsToEarlierValues(t *testing.T) {
	t.Parallel()
	c := newUndoCluster(t, harness.Spec{Nodes: harness.Hot("a")}, nil)
	n := c.active()
	c.do("HSET", "k:emptied", "a", 1, "b", 2)
	c.do("SADD", "k:[cut]", "a", "b")
	c.do("HDEL", "k:emptied", "a")
	c.do("HDEL", "k:emptied", "b")
	c.do("SREM", "k:[cut]", "a")
	const restore = "replctl restore --keys 'k:*' --before 'DEL k:*'"
	plan := c.shell(n, c.find(c.shell(n, restore, 3), printedRestore), 0)
	c.shell(n, c.find(plan, printedRestore), 0)
	c.expect("2", "HLEN", "k:emptied")
	c.expect("2", "SCARD", "k:[cut]")
	c.shell(n, restore, 0)
}

// R37: keys that matches around the range have removed are named, and each remedy ends with 0.
func TestRestoreKeysNamesOtherMatches(t *testing.T) {
	t.Parallel()
	c := newUndoCluster(t, harness.Spec{Nodes: harness.Hot("a")}, nil)
	n := c.active()
	committed := func() string {
		s, err := n.Status()
		cluster.Must(t, err)
		return fmt.Sprint(s.Committed)
	}
	c.do("MSET", "k1", 1, "k2", 1, "k3", 1)
	before := committed()
	c.do("DEL", "k1")
	amid := committed()
	c.do("DEL", "k2")
	end := committed()
	c.do("SET", "k4", 1)
	c.do("DEL", "k3", "k4")

	const restore = "replctl restore --keys 'k*' --before 'DEL k*'"
	narrow := restore + " --after " + amid + " --through " + end
	c.shell(n, narrow+" --routine", 0)
	c.expect("[k2]", "KEYS", "*")
	out := c.shell(n, narrow, 3)
	c.find(out, `(?s)missed +0 +"k4".*add --routine`)
	c.find(out, `missed +0 +"k1"`)
	c.shell(n, restore+" --after "+before+" --through "+committed(), 0)
	c.expect("4", "DBSIZE")
}

// R9: a mistyped --except repeats no deletion.
func TestSalvageRefusesUnmatchedException(t *testing.T) {
	t.Parallel()
	c := newUndoCluster(t, harness.Spec{Nodes: harness.Hot("a")}, nil)
	n := c.active()
	c.do("MSET", "user:1", 1, "user:2", 1)
	c.do("EVAL", "redis.call('SELECT', 1) return redis.call('SET', 'user:0', 1)", 0)
	c.do("EVAL", "redis.call('SELECT', 1) return redis.call('FLUSHDB')", 0) // undone first
	c.do("DEL", "user:1", "user:2")
	c.do("MSET", "lock", 1, "cache", 1)
	c.do("DEL", "lock")
	c.do("FLUSHALL") // it matches every pattern
	c.do("SET", "order", 1)
	salvage := c.find(c.shell(n, "replctl restore --in-place --before 'DEL user:*' --force", 0), printedSalvage)
	c.active()
	mistyped := strings.Replace(salvage, "user:*", "user:1 user:2", 1)
	c.find(c.shell(n, mistyped, 5), `(?s)REPEAT 3 deletions.*"user:1"`)
	c.expect("2", "DBSIZE")
	refusal := c.shell(n, salvage+" --except 'DEL cart:*' --keys order", 5)
	c.shell(n, c.find(refusal, printedSalvage), 0)
	c.expect("3", "DBSIZE")
}

// R37: neither a forgotten --except nor an earlier match brings the mistake back.
func TestRollbackDoesNotGuessMistake(t *testing.T) {
	t.Parallel()
	c := newUndoCluster(t, harness.Spec{Nodes: harness.Hot("a")}, nil)
	n := c.active()
	c.do("SET", "user:0", 1)
	c.do("DEL", "user:0")
	<-time.After(recovery.BurstPause + time.Second)
	c.do("SET", "user:1", 1)
	c.do("DEL", "user:1")
	c.do("SET", "order", 1)
	const restore = "replctl restore --in-place --before 'DEL user:*' --force"
	second := c.find(c.shell(n, restore, 5), `(?s)far apart.*record from \S+.*record from (\S+)`)
	name := c.find(c.shell(n, restore+" --since "+second, 0), `salvage apply (\S+)`)
	c.active()
	c.expect("1", "EXISTS", "user:1")

	refusal := c.shell(n, "replctl salvage apply "+name, 5)
	c.shell(n, c.find(refusal, printedSalvage), 0)
	c.expect("2", "EXISTS", "user:1", "order")
	refusal = c.shell(n, "replctl salvage apply "+name+" --except 'DEL none'", 5)
	c.shell(n, c.find(refusal, printedSalvage), 0)
	c.expect("0", "EXISTS", "user:1")
}

// R37: a mistake is one series in all groups, although it pauses in one of them.
func TestRestoreKeysOfSeveralGroups(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	c := sharded.Start(t, sharded.Spec{Shards: 2, Archive: true, Suspect: cluster.LenientSuspect})
	client, ctx := c.Client("app"), t.Context()
	do := func(args ...any) { cluster.Must(t, client.Do(ctx, args...).Err()) }
	do("MSET", "{a}1", 1, "{a}2", 1)
	do("MSET", "{b}1", 1, "{b}2", 1, "{b}3", 1, "{b}4", 1, "{b}5", 1, "{b}6", 1)
	do("DEL", "{a}1")
	for i := range 6 {
		do("DEL", fmt.Sprint("{b}", i+1))
		<-time.After(recovery.BurstPause / 5)
	}
	do("INCR", "{a}2")
	do("DEL", "{a}2")
	u, n := &undoCluster{c.Cluster, t}, c.Node("a")
	command := u.find(u.shell(n, "replctl restore --keys '*' --before 'DEL *' --plan", 0), printedRestore)
	u.find(command, `--through \w+=\d+,\w+=\d+`)
	u.shell(n, command, 0)
	if got := client.Get(ctx, "{a}2").Val(); got != "2" {
		t.Errorf("the key has returned as %q", got)
	}

	// A group without a match in the plan is still checked by its command.
	do("MSET", "{a}x", 1)
	do("MSET", "{b}x", 1)
	do("DEL", "{a}x")
	command = u.find(u.shell(n, "replctl restore --keys '*x' --before 'DEL *x' --plan", 0), printedRestore)
	<-time.After(recovery.BurstPause + time.Second)
	do("DEL", "{b}x")
	do("SET", "{b}x", "good")
	out := u.shell(n, command, 3)
	u.find(out, `missed +0 +"\{b\}x"`)
	u.shell(n, "replctl restore --keys '*x' --before 'DEL *x' --since 1h --replace --force", 3)
	if got := client.Get(ctx, "{b}x").Val(); got != "good" {
		t.Errorf("a key outside the series was replaced with %q", got)
	}
}

// R37: the command of a plan with --replace overwrites only what the plan has listed, which are
// keys that the mistake has removed.
func TestRestoreKeysKeepsWritesAfterPlan(t *testing.T) {
	t.Parallel()
	c := newUndoCluster(t, harness.Spec{Nodes: harness.Hot("a")}, nil)
	n := c.active()
	c.do("MSET", "k1", "old", "k2", "old", "k3", "old", "k4", "old")
	c.do("DEL", "k1", "k2", "k3")
	c.do("MSET", "k2", "listed", "k4", "spared")
	plan := c.shell(n, "replctl restore --keys 'k*' --before 'DEL k*' --replace --plan", 0)
	c.do("SET", "k3", "later")
	c.shell(n, c.find(plan, `exactly this, run:\n(.*)`), 3)
	c.expect("[old old later spared]", "MGET", "k1", "k2", "k3", "k4")
}
