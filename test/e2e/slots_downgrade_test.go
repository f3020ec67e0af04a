//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/proc/proctest"
)

// Release c37610b would serve every key from one shard. It refuses the configuration by name, and
// the state too if the operator removes the unknown settings.
func TestOldReleaseRefusesSlots(t *testing.T) {
	t.Parallel()
	old := cluster.Released(t, "c37610b")
	s := newTwoShards(t)
	s.startAll()
	s.await("a", 0, "slots status", "")
	s.await("a", 0, "switchover a --group g1", "") // a has now applied the slot record
	cluster.Until(t, time.Minute, func() error { return s.client().Set(t.Context(), "b", "b", 0).Err() })
	if err := s.nodes["a"].Stop(syscall.SIGTERM, waitLong); err != nil {
		t.Fatal(err)
	}

	original, stripped := s.file("a", "repld.yml"), s.file("a", "without-slots.yml")
	unknown := regexp.MustCompile(`(slot_space|archive|state|  debug_sleep|  replicated_users|` +
		`  remove_copied_users): .*\n|, slots: "[^"]*"`)
	if err := os.WriteFile(stripped, []byte(unknown.ReplaceAllString(read(t, original), "")), 0o600); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{original: "slot_space", stripped: "unknown state format: version 6"} {
		runUntilLogged(t, want, old, "--config", file, "--admin-socket", s.socket("a"), "--admin-http", "")
	}

	s.start("a")
	s.await("a", 0, "switchover a --group g1", "")
	s.checkKeys("b")
}

// runUntilLogged runs a program until it logs text, and then kills it. A node with several groups
// does not exit when one of them fails.
func runUntilLogged(t *testing.T, text, program string, args ...string) {
	t.Helper()
	p := proctest.Start(t, exec.Command(program, args...))
	defer p.Kill()
	cluster.Until(t, waitLong, func() error {
		exited := p.Check()
		if strings.Contains(p.Output(), text) {
			return nil
		}
		return errors.Join(fmt.Errorf("%s %v has not logged %q", program, args, text), exited)
	})
}
