//go:build integration

package node

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// valueKind has the commands that treat a key as a set of numbers, which are powers of two.
type valueKind struct{ create, add, remove, read string }

var valueKinds = map[string]valueKind{
	"counter":      {"", "INCRBY KEY N", "DECRBY KEY N", "GET KEY"},
	"list":         {"", "RPUSH KEY #N", "LREM KEY 1 #N", "LRANGE KEY 0 -1"},
	"large-list":   {"RPUSH KEY MANY", "RPUSH KEY #N", "LREM KEY 1 #N", "LRANGE KEY 0 -1"},
	"hash":         {"", "HSET KEY #N v", "HDEL KEY #N", "HGETALL KEY"},
	"large-hash":   {"HSET KEY MANY", "HSET KEY #N v", "HDEL KEY #N", "HGETALL KEY"},
	"shared-field": {"", "HINCRBY KEY n N", "HINCRBY KEY n -1", "HGET KEY n"},
	"shared-large": {"HSET KEY MANY", "HINCRBY KEY n N", "HINCRBY KEY n -1", "HGET KEY n"},
	"shared-score": {"", "ZINCRBY KEY N n", "ZINCRBY KEY -1 n", "ZSCORE KEY n"},
	"set":          {"", "SADD KEY #N", "SREM KEY #N", "SMEMBERS KEY"},
	"zset":         {"", "ZADD KEY 1 #N", "ZREM KEY #N", "ZRANGE KEY 0 -1"},
	"stream":       {"", "XADD KEY N-0 #N v", "XDEL KEY N-0", "XRANGE KEY - +"},
}

// modelKey is a key with its steps before the target, after it, and after the rollback. The step w
// adds the next number, r removes the first one, and X is the mistake, which deletes the key.
type modelKey struct {
	valueKind
	name  string
	steps [3]string
	added int
	// kept and undone are the sums of the numbers in the history and in the quarantined range.
	kept, undone int
}

func modelKeys() (keys []*modelKey) {
	for name, kind := range valueKinds {
		for _, before := range []string{"", "w"} {
			for _, undone := range []string{"w", "wX", "Xww", "wXw", "XwX", "XwXw"} {
				for _, since := range []string{"", "w", "r", "rw"} {
					if before == "" && strings.Contains(since, "r") {
						continue
					}
					name := strings.Join([]string{name, before, undone, since}, "/")
					keys = append(keys, &modelKey{valueKind: kind, name: name, steps: [3]string{before, undone, since}})
				}
			}
		}
	}
	return keys
}

func (k *modelKey) command(template string, n int) string {
	return strings.NewReplacer("KEY", k.name, " N", fmt.Sprint(" ", n), "#N", fmt.Sprint("#", n)).Replace(template)
}

// take runs steps, and returns how they change the sum, apart from the mistake.
func (k *modelKey) take(c inlineClient, steps string) (sum int) {
	for _, step := range steps {
		switch step {
		case 'w':
			c.runAll(k.command(k.add, 1<<k.added))
			sum += 1 << k.added
			k.added++
		case 'r':
			c.runAll(k.command(k.remove, 1))
			sum--
		case 'X':
			c.runAll("DEL " + k.name)
		}
	}
	return sum
}

var modelNumber = regexp.MustCompile(`#\d+|^\d+$`)

func (k *modelKey) sum(c inlineClient) (sum int) {
	for _, text := range modelNumber.FindAllString(c.do("%s", k.command(k.read, 0)), -1) {
		n, _ := strconv.Atoi(strings.TrimPrefix(text, "#"))
		sum += n
	}
	return sum
}

// After any sequence of salvages, a key has each change of both histories exactly once, or it is an
// unchanged conflict.
func TestResolutionsApplyEachChangeOnce(t *testing.T) { bubble.Test(t, testResolutions) }
func testResolutions(t *testing.T) {
	nodes := startThreeNodes(t, laggedC)
	client := nodes.nodes["a"].inlineClient()
	keys := modelKeys()
	for _, k := range keys {
		client.runAll(k.command(k.create, 0))
		k.kept = k.take(client, k.steps[0])
	}
	client.runAll("SET moment 1")
	for _, k := range keys {
		k.undone = k.take(client, k.steps[1])
	}
	nodes.waitSettled("a")
	n := nodes.nodes["c"]
	_, err := n.promote(admin.PromoteRequest{Before: "SET moment", AcceptCut: true})
	requireNoError(t, err)
	nodes.waitSettled("c")
	client = n.inlineClient()
	for _, k := range keys {
		k.kept += k.take(client, k.steps[2])
	}
	saved, err := admin.DivergedSuffixes.Run(t.Context(), n.api(), admin.None{})
	requireNoError(t, err)

	req := admin.SalvageRequest{Name: saved[0].Name, Except: "DEL */*", Keys: "*", Apply: true, Limit: 1000}
	resolved := map[string]bool{}
	for _, req.Resolve = range slices.Repeat([]admin.Resolution{"", admin.ResolveMerge, admin.ResolveAdd}, 2) {
		for _, item := range n.salvage(t, req).Items {
			resolved[item.Key] = resolved[item.Key] || item.Verdict != admin.SalvageConflict
		}
		for _, k := range keys {
			want := k.kept
			if resolved[k.name] {
				want += k.undone
			}
			if got := k.sum(client); got != want {
				t.Errorf("%s after --resolve %q: got %b, want %b", k.name, req.Resolve, got, want)
			}
		}
		n.group.Salvage.PartBytes = 16 << 10
	}
	for _, k := range keys {
		beganAgain := k.steps[0] != "" && k.steps[1] == "Xww" && !strings.HasPrefix(k.name, "shared")
		if (beganAgain || strings.HasPrefix(k.name, "large-hash/w/w/")) && !resolved[k.name] {
			t.Errorf("%s cannot be resolved", k.name)
		}
	}
}

func TestMergeRemovesNothing(t *testing.T) {
	bubble.Test(t, salvageCase{
		before: "SADD todo MANY job; SADD done old; HSET live MANY; HSET next MANY more 1",
		suffix: "SMOVE todo done job; RENAME next live; HSET live x 1",
		since:  "SADD done new; HSET next y 1", keys: "*", resolve: admin.ResolveMerge,
		conflicts: "done live next todo",
		want:      "SISMEMBER todo job = :1; HLEN live = :200; HLEN next = :202",
	}.run)
}

func TestReplaceKeepsSourceOfUnwrittenTarget(t *testing.T) {
	bubble.Test(t, salvageCase{
		before: "HSET large MANY; SET small 1; SET a 1",
		suffix: "RENAME large large2; RENAME small small2; RENAME a excepted",
		since:  "EXPIRE large 900; EXPIRE small 900",
		except: "SET excepted", keys: "*", resolve: admin.ResolveReplace, conflicts: "a large large2",
		want: "HLEN large = :200; GET a = 1; EXISTS small = :0; GET small2 = 1",
	}.run)
}
