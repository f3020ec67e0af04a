//go:build e2e

package swarm

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"repld/test/support/cluster"
)

// Keys that release c37610b has damaged open, are reported by name, and can be repaired. That
// release still opens the repaired data.
func TestRepairAfterRelease(t *testing.T) {
	release := cluster.Released(t, "c37610b")
	a := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a")}).Node("a")
	restart := func(program string) *server {
		a.Stop()
		a.Upgrade(program)
		a.Start()
		s := connect(t, a.Socket)
		s.await("DEL", "nothing")
		return s
	}
	var steps []step
	add := func(times int, line string) {
		for i := range times {
			steps = append(steps, step{1, [][]string{strings.Fields(strings.ReplaceAll(line, "#", strconv.Itoa(i)))}})
		}
	}
	add(200, "RPUSH list e#")
	add(9, "LINSERT list AFTER e0 x#")
	add(8, "LREM list 1 x#")
	add(2, "LINSERT list AFTER x8 y#") // the second overwrites the first
	for key, from := range map[string]string{"hidden": "100", "packed": "3"} {
		add(200, "ZADD "+key+" # m#")
		add(1, "ZADD "+key+" +inf pinned")
		add(1, "ZREMRANGEBYSCORE "+key+" "+from+" (+inf")
	}
	restart(release).run(steps...)

	s := restart(cluster.Binary(t, "repld"))
	out, _, code := replctl(t, "verify", "--socket", a.AdminSocket())
	for key, command := range map[string]string{"list": "LRANGE", "hidden": "ZRANGE", "packed": "ZRANGE"} {
		if code != 6 || !strings.Contains(out, fmt.Sprintf("key %q of database 1", key)) {
			t.Errorf("verify exits with %d and should name %s:\n%s", code, key, out)
		}
		if reply := text(s.do(1, command, key, "0", "-1")); !strings.Contains(reply, "--repair-keys") {
			t.Errorf("%s %s answers %.100s", command, key, reply)
		}
	}
	if out, _, code := replctl(t, "status", "--socket", a.AdminSocket()); code == 0 || !strings.Contains(out, "--repair-keys") {
		t.Errorf("status exits with %d:\n%s", code, out)
	}
	if out := mustReplctl(t, "verify", "--repair-keys", "--socket", a.AdminSocket()); strings.Count(out, "repaired:") != 3 {
		t.Errorf("want three repairs:\n%s", out)
	}
	got := texts([]any{s.do(1, "LINSERT", "list", "AFTER", "e0", "new"), s.do(1, "ZRANGE", "hidden", "100", "-1"), s.do(1, "ZCARD", "packed")})
	if want := []string{"203", `["pinned"]`, "3"}; !slices.Equal(got, want) {
		t.Errorf("after the repair: got %s, want %s", got, want)
	}
	s.do(1, "MOVE", "list", "0")
	want := s.contents()
	check(t, diff(restart(release).contents(), want))
}
