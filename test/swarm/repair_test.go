//go:build e2e

package swarm

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// Keys that release c37610b has damaged open, are reported by name, and can be repaired. The
// repair survives a kill.
func TestRepairAfterRelease(t *testing.T) {
	a := unpackGolden(t, "damaged")
	s := a.restart()
	out, _, code := replctl(t, "verify", "--socket", a.adminSocket())
	for key, command := range map[string]string{"list": "LRANGE", "hidden": "ZRANGE", "packed": "ZRANGE"} {
		if code != 6 || !strings.Contains(out, fmt.Sprintf("key %q of database 1", key)) {
			t.Errorf("verify exits with %d and should name %s:\n%s", code, key, out)
		}
		if reply := text(s.do(1, command, key, "0", "-1")); !strings.Contains(reply, "--repair-keys") {
			t.Errorf("%s %s answers %.100s", command, key, reply)
		}
	}
	if out, _, code := replctl(t, "status", "--socket", a.adminSocket()); code == 0 || !strings.Contains(out, "--repair-keys") {
		t.Errorf("status exits with %d:\n%s", code, out)
	}
	if out := mustReplctl(t, "verify", "--repair-keys", "--socket", a.adminSocket()); strings.Count(out, "repaired:") != 3 {
		t.Errorf("want three repairs:\n%s", out)
	}
	got := texts([]any{s.do(1, "LINSERT", "list", "AFTER", "e0", "new"), s.do(1, "ZRANGE", "hidden", "100", "-1"), s.do(1, "ZCARD", "packed")})
	if want := []string{"203", `["pinned"]`, "3"}; !slices.Equal(got, want) {
		t.Errorf("after the repair: got %s, want %s", got, want)
	}
	s.do(1, "MOVE", "list", "0")
	want := s.contents()
	check(t, diff(a.restart().contents(), want))
}
