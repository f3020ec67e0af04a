//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/testenv"
)

// R35: the three commands of the manual undo a flush of all shards, although much more than
// wal.retain is written before and after the restore.
func TestUndoFlushOfShards(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	groups := []string{"g1", "g2", "g3"}
	c := newUndoCluster(t, harness.Spec{Init: harness.Init{Shards: len(groups)}}, nil)
	a := c.Node("a")
	activeOf := func(group string) (*harness.Node, *redis.Client) {
		var active *harness.Node
		cluster.Until(t, time.Minute, func() error {
			for _, n := range c.Nodes() {
				active = n.ForGroup(group)
				if s, _ := active.Status(t.Context()); s.Role == admin.RoleActive && s.NotServing == "" {
					return nil
				}
			}
			return fmt.Errorf("%s has no active", group)
		})
		operator, err := c.Operator()
		cluster.Must(t, err)
		operator.TLS = c.User("app").TLS
		active.TCP = net.JoinHostPort(active.Host, fmt.Sprint(c.Groups[slices.Index(groups, group)].Port))
		return active, c.Connect(active.OverTLS(operator))
	}
	tags := map[string]string{"g1": "{b}", "g2": "{c}", "g3": "{a}"}
	const keysPerRetain, retains = 8, 10
	fill := func(prefix string) {
		for _, group := range groups {
			n, client := activeOf(group)
			for i := range retains * keysPerRetain {
				value := strings.Repeat("v", undoRetain/keysPerRetain)
				cluster.Must(t, client.Set(t.Context(), fmt.Sprint(tags[group], prefix, i), value, 0).Err())
				if i%keysPerRetain == 0 {
					c.awaitArchived(n)
				}
			}
		}
		for _, group := range groups {
			n, _ := activeOf(group)
			c.awaitTrimmed(n)
		}
	}
	for _, group := range groups {
		_, client := activeOf(group)
		cluster.Must(t, client.Set(t.Context(), tags[group]+"old", "v", 0).Err())
		cluster.Must(t, client.FlushAll(t.Context()).Err())
	}
	fill("undone")
	var page *section
	for _, s := range sections(t, casesPage) {
		if strings.HasSuffix(s.name, "#Roll the cluster back") {
			page = s
		}
	}
	out := c.shell(a, c.find(c.shell(a, page.next(), 0), printedRestore), 0)
	for _, name := range regexp.MustCompile(`g\d/\S+`).FindAllString(c.find(out, printedSalvage), -1) {
		c.shell(a, "replctl salvage give-up "+name, 0)
	}
	fill("later")
	c.shell(c.Node("b"), c.find(out, printedSalvage)+" --limit 1", 0)
	for _, group := range groups {
		_, client := activeOf(group)
		if n, err := client.DBSize(t.Context()).Result(); n != 1+2*retains*keysPerRetain {
			t.Errorf("%s has %d keys: %v", group, n, err)
		}
	}
}

// A restore keeps to its plan, and says what else it changes. The log stays searchable.
func TestRestoreKeepsToPlan(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	roles := t.TempDir()
	hook := []string{"/bin/sh", "-c", "cat >> " + roles + "/$REPLD_NODE"}
	c := newUndoCluster(t, harness.Spec{}, harness.Settings{"hooks.on_role_change": hook})
	former := c.active()
	n := c.Others(former.Name)[0]
	c.do("MSET", "user:1", 1, "cart:1", 1)
	written := time.Now()
	const ago = 8 * time.Second
	await := func(since time.Time) {
		cluster.Until(t, time.Minute, func() error {
			if time.Since(since) <= ago {
				return errors.New("the time has not passed")
			}
			return nil
		})
	}
	await(written)
	c.do("DEL", "user:1")
	c.do("DEL", "cart:1")
	c.do("CONFIG", "SET", "notify-keyspace-events", "KEA")
	c.do("SET", "order:1", 1)
	written = time.Now()
	relative := fmt.Sprint("replctl restore --in-place --to-time ", ago)
	plan := c.shell(n, relative+" --plan", 0)
	c.find(plan, `(?s)with 2 keys.*settings that would get their earlier values: notify-keyspace-events`)
	n.Restart()
	c.WaitHealthy()
	await(written)
	exact := c.find(c.shell(former, relative+" --force", 5), `what the plan has shown, run: (.*)`)
	c.find(plan, c.find(exact, `--to-time \S+`))

	out := c.shell(n, exact, 0)
	c.find(out, "name the mistake")
	c.shell(former, c.find(out, printedSalvage)+" --except 'DEL user:*' --except 'DEL cart:*'", 0)
	c.expect("3", "EXISTS", "user:1", "cart:1", "order:1")
	c.find(c.shell(former, "replctl log grep 'user:*'", 0), `set "user:1" "1"\n(note.*\n)?$`)
	c.find(c.shell(former, "replctl log grep 'user:*' --generation 1", 0), `del "user:1"`)
	c.find(c.shell(n, "replctl backup check", 0), `(?s)generation 1 is intact.*salvage can reapply`)
	cluster.Until(t, time.Minute, func() error {
		events, err := os.ReadFile(filepath.Join(roles, former.Name))
		if !strings.Contains(string(events), "a restore has closed the group") {
			return fmt.Errorf("the hook of the former active has got %s: %w", events, err)
		}
		return nil
	})

	chunks, err := filepath.Glob(strings.TrimPrefix(c.ArchiveURL(), "file://") + "/*/default/log/*")
	cluster.Must(t, errors.Join(err, os.WriteFile(chunks[len(chunks)-1], []byte("damaged"), 0o600)))
	c.find(c.shell(n, "replctl backup check", 6), "PROBLEM generation 1")
}

// One refusal has all consents, and a repeated --before does not go back once more.
func TestRestoreNamesAllConsents(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	c := newUndoCluster(t, harness.Spec{}, nil)
	n := c.active()
	c.do("MSET", "user:1", 1, "user:2", 1)
	c.do("DEL", "user:1")
	c.do("SET", "order:1", 1)
	c.awaitArchived(n.Node)
	var others []string
	for _, other := range c.Others(n.Name) {
		other.Kill()
		others = append(others, other.Name)
	}
	c.find(c.shell(n, "replctl restore --in-place --before 'DEL none'", 2), "no record .* matches")
	out := c.shell(n, "replctl restore --in-place --before 'DEL user:*'", 5)
	restore := c.find(out, `the command is: (.* --force --give-up `+strings.Join(others, ",")+` --alone)\n`)
	c.shell(n, c.find(c.shell(n, restore, 3), `replctl salvage apply \S+ --except 'DEL user:\*'`), 0)
	c.expect("3", "EXISTS", "user:1", "user:2", "order:1")
	c.find(c.shell(n, restore, 0, 3), "already restored")
	c.do("DEL", "user:2")
	c.find(c.shell(n, restore, 5), "to finish that restore, add --after")
	c.expect("2", "EXISTS", "user:1", "order:1")
}

// Each kind of value that began again after a flush can be merged once, or replaced.
func TestSalvageResolvesConflicts(t *testing.T) {
	t.Parallel()
	c := newUndoCluster(t, harness.Spec{Nodes: harness.Hot("a")}, nil)
	n := c.active()
	write := func(i int) {
		c.do("INCRBY", "counter", i)
		c.do("RPUSH", "queue", i, strings.Repeat("x", 20000*(i%2)))
		c.do("HSET", "hash", i, i)
		c.do("SADD", "set", i)
		c.do("ZADD", "ranking", i, i)
		c.do("XADD", "stream", fmt.Sprint(i, "-0"), "n", i)
		c.do("APPEND", "text", fmt.Sprint("t", i))
	}
	c.do("CONFIG", "SET", "json-enabled", "yes")
	c.do("JSON.SET", "doc", "$", `{"name":"old","body":"`+strings.Repeat("x", 200_000)+`"}`)
	write(1)
	c.do("SET", "mark", 1)
	c.do("JSON.SET", "doc", "$.name", `"undone"`)
	c.do("FLUSHALL")
	write(2)
	write(3)
	c.do("INCR", "fresh")
	out := c.shell(n, "replctl restore --in-place --before 'SET mark' --force", 0)
	name := c.find(out, `salvage apply (\S+)`)
	c.shell(n, "replctl salvage give-up "+name, 0)
	c.do("INCRBY", "counter", 0) // a first write of the undone value could be a salvage by 0.6.0
	write(4)
	c.do("JSON.SET", "doc", "$.name", `"newer"`)
	export := "replctl diverged export " + name
	c.find(c.shell(n, export+" --keys doc --format table", 0), `bytes from 0 of "doc": "{\\"name\\":\\"undone`)
	c.find(c.shell(n, export+" --keys stream --format table", 0), `(?s)"2-0" of stream.*"3-0" of stream`)
	c.find(c.shell(n, export+" --keys counter --format resp", 0), `^(\*3\s+\$3\s+SET\s+\$7\s+counter\s+\$1\s+\d\s+){2}`)

	apply := "replctl salvage apply --except 'SET mark' " + name
	c.shell(n, apply, 3)
	c.do("INCR", "fresh")
	c.shell(n, apply+" --resolve merge", 2)
	c.shell(n, "replctl salvage show "+name+" --keys '*' --resolve merge", 3)
	c.expect("5", "GET", "counter")
	for range 2 {
		c.find(c.shell(n, apply+" --keys '*' --resolve merge", 3), `"text" .*--resolve replace`)
		c.shell(n, apply+" --keys counter --keys fresh --resolve add", 0)
		c.expect("10", "GET", "counter")
		c.expect("2", "GET", "fresh")
		c.expect("8", "LLEN", "queue")
		c.expect("3", "LINDEX", "queue", -2)
		c.expect("[1 2 3 4]", "HMGET", "hash", 1, 2, 3, 4)
		c.expect("4", "SCARD", "set")
		c.expect("[1 2 3 4]", "ZRANGE", "ranking", 0, -1)
		c.expect("[[1-0 [n 1]] [4-0 [n 4]] [4-1 [n 2]] [4-2 [n 3]]]", "XRANGE", "stream", "-", "+")
	}
	c.shell(n, apply+" --keys text --keys queue --resolve replace", 0)
	c.expect("t2t3", "GET", "text")
	c.expect("4", "LLEN", "queue")
	c.find(c.shell(n, apply+" --keys doc --resolve replace", 3), "only a part of its value")
	c.shell(n, "replctl verify", 0)
}

// Records that no archive has when they are undone reach it, and so outlast the restoring node.
func TestUnarchivedUndoneWritesReachArchive(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	c := newUndoCluster(t, harness.Spec{}, harness.Settings{"archive.interval": "1h"})
	former := c.active()
	c.do("SET", "kept", 1)
	c.shell(former, "replctl backup create", 0)
	former.MustSwitchover("") // which archives its log
	c.WaitHealthy()
	lost := c.active()
	target := timeTarget(time.Now())
	c.do("SET", "undone", 1)
	for _, n := range c.Others(lost.Name) {
		n.WaitCaughtUp(lost, time.Minute)
	}
	lost.Kill()
	lost.Wipe()
	out := c.shell(former, "replctl restore --in-place --force --give-up "+lost.Name+target, 3)
	c.awaitStatus(former.Node, "archived them", func(s admin.NodeStatus) bool { return s.Diverged == 0 })
	c.shell(former, c.find(out, printedSalvage), 0)
	c.expect("2", "EXISTS", "kept", "undone")
}

// Nodes that have started before their archive was mounted advise a restore that works.
func TestAlarmAfterLateMountAdvisesRestore(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	c := newUndoCluster(t, harness.Spec{Nodes: harness.Hot("a")}, nil)
	n := c.active()
	c.do("SET", "kept", 1)
	n.Stop()
	n.Wipe()
	mount := strings.TrimPrefix(c.ArchiveURL(), "file://")
	cluster.Must(t, errors.Join(os.Rename(mount, mount+".real"), os.Mkdir(mount, 0o700)))
	n.Start()
	c.awaitArchived(c.active().Node)
	cluster.Must(t, errors.Join(os.Rename(mount, mount+".empty"), os.Rename(mount+".real", mount)))
	c.do("SET", "new", 1)
	var advice string
	c.awaitStatus(n.Node, "raised the alarm", func(s admin.NodeStatus) bool {
		advice = s.Archive.Error
		return strings.Contains(advice, "replctl restore")
	})
	plan := c.find(advice, `replctl restore .* --plan`)
	c.shell(n, c.find(c.shell(n, plan, 0), printedRestore), 0)
	c.expect("1", "EXISTS", "kept")
}

// R35: a standby has its copy before the seal, so no write has fewer copies than usual. One that
// cannot prepare it is named before anything changes.
func TestRestorePreparesTheStandby(t *testing.T) {
	t.Parallel()
	c := newUndoCluster(t, harness.Spec{Nodes: append(harness.Hot("a", "b"), harness.Witness("w"))}, nil)
	n := c.active()
	standby := c.Others(n.Name)[0]
	c.do("SET", "user:1", 1)
	c.awaitArchived(n.Node)
	c.shell(n, "replctl checkpoints --create", 0)
	c.do("FLUSHALL")
	const undo = "replctl restore --in-place --before CLEAR --force"
	obstacle := filepath.Join(standby.Dir, "restoring-default.standby")
	cluster.Must(t, os.WriteFile(obstacle, nil, 0o600))
	c.find(c.shell(n, undo, 5), standby.Name+" cannot prepare its copy.*--give-up "+standby.Name+" --alone")
	c.expect("0", "EXISTS", "user:1")

	cluster.Must(t, os.Remove(obstacle))
	c.find(c.shell(n, undo, 0), `checkpoint \w+ at LSN \d+, \d+ records? replayed`)
	c.expect("1", "EXISTS", "user:1")
	if s, err := standby.Node.Status(t.Context()); admin.ValueOrZero(s.Seed).From != "restore" {
		t.Errorf("the standby has its state from %+v: %v", s.Seed, err)
	}
	log, err := os.ReadFile(n.Log)
	_, restored, found := strings.Cut(string(log), "installed the restored copy")
	if !found || strings.Contains(restored, "sync set changed") {
		t.Errorf("the restored history began without its standby: %v\n%s", err, restored)
	}
}

// A single node that has lost its log refuses to start, and its message leads to the archived data.
func TestSingleNodeWithoutLogNamesItsRestore(t *testing.T) {
	t.Parallel()
	c := newUndoCluster(t, harness.Spec{Nodes: harness.Hot("a")}, nil)
	n := c.active()
	c.do("SET", "kept", 1)
	c.awaitArchived(n.Node)
	n.Stop()
	cluster.Must(t, os.RemoveAll(filepath.Join(n.Dir, "groups", "default", "wal")))
	refusal := c.shell(n, "repld --config "+n.Config(), 1)
	restore := c.find(refusal, `replctl restore DIR [-a-z ]*--give-up a`)
	c.shell(n, strings.Replace(restore, "DIR", n.Dir, 1), 0)
	n.Start()
	c.expect("1", "GET", "kept")
}
