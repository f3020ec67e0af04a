//go:build e2e

package e2e

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"repld/replicate"
	"repld/test/support/cluster"
	"repld/test/support/testenv"
)

// TestRollingUpgrade checks the guarantees in docs/operating/upgrade.md against a synthetic next
// version that speaks both this protocol and a newer one. The versions replicate in both
// directions, nodes are upgraded one at a time under writes, and a downgrade by one version works.
// A version with no common protocol is rejected by name and does no harm.
func TestRollingUpgrade(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	next := buildVersion(t, "next", 0, replicate.ProtocolVersion+1)
	foreign := buildVersion(t, "foreign", replicate.ProtocolVersion+1, replicate.ProtocolVersion+2)
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b", "c"), K: 1})
	a, b, x := c.Node("a"), c.Node("b"), c.Node("c")
	a.MustPromote()
	writers := cluster.StartWriters(t, c, 8, a)
	writers.WaitAcked(200, time.Minute)
	replace := func(n, active *cluster.Node, bin string) {
		t.Helper()
		n.Stop()
		n.Upgrade(bin)
		n.Start()
		n.WaitCaughtUp(active, time.Minute)
		writers.WaitAcked(50, time.Minute)
	}

	x.Stop()
	x.Upgrade(foreign)
	x.Start()
	for _, n := range []*cluster.Node{a, x} {
		cluster.Until(t, 30*time.Second, func() error {
			if text, err := os.ReadFile(filepath.Join(c.Dir, n.Name+".log")); err != nil || !bytes.Contains(text, []byte("is more than one release behind")) {
				return fmt.Errorf("node %s does not say that the versions have nothing in common: %w", n.Name, err)
			}
			return nil
		})
	}
	writers.WaitAcked(200, time.Minute) // with b

	replace(x, a, next)
	replace(b, a, next)
	c.WaitMeshed()
	a.MustSwitchover("b")
	writers.Move(b)
	a.WaitCaughtUp(b, time.Minute) // the old version follows the new one
	replace(a, b, next)
	replace(x, b, cluster.Binary(t, "repld")) // downgrade
	for name, want := range map[string]string{"a": "next", "b": "next"} {
		if s, err := c.Node(name).Status(); err != nil || !strings.HasPrefix(s.Version, want+" ") {
			t.Errorf("node %s runs version %q, %v; want %q", name, s.Version, err, want)
		}
	}
	writers.Stop()
	x.WaitCaughtUp(b, time.Minute)
	b.Verify()
	writers.Check(b)
}

// buildVersion builds repld with the given version name and range of peer protocols; 0 keeps the
// oldest one. It changes the file that is nearest to main, so that little is compiled again.
func buildVersion(t *testing.T, name string, oldest, newest int) string {
	t.Helper()
	const file, options = "../../internal/node/member.go", "replicate.MeshOptions{"
	text, err := os.ReadFile(file)
	if n := bytes.Count(text, []byte(options)); err != nil || n != 1 {
		t.Fatalf("%s has %q %d times: %v", file, options, n, err)
	}
	text = bytes.Replace(text, []byte(options), fmt.Appendf(nil, "%sMinVersion: %d, Version: %d,", options, oldest, newest), 1)
	dir := t.TempDir()
	changed, plan, bin := filepath.Join(dir, "member.go"), filepath.Join(dir, "overlay.json"), filepath.Join(dir, "repld")
	path, err := filepath.Abs(file)
	overlay, err2 := json.Marshal(map[string]any{"Replace": map[string]string{path: changed}})
	if err := errors.Join(err, err2, os.WriteFile(changed, text, 0o600), os.WriteFile(plan, overlay, 0o600)); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("go", "build", "-overlay", plan, "-ldflags", "-w -X main.version="+name, "-o", bin, "repld/cmd/repld").CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, strings.TrimSpace(string(out)))
	}
	return bin
}
