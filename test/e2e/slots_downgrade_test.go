//go:build e2e

package e2e

import (
	"bufio"
	"context"
	"errors"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"repld/test/support/cluster"
)

// Release c37610b would serve every key from one shard. It refuses the configuration by name, and
// the state too if the operator removes the unknown settings.
func TestOldReleaseRefusesSlots(t *testing.T) {
	old := cluster.Released(t, "c37610b")
	s := newTwoShards(t)
	s.startAll()
	s.await("a", 0, "slots status", "")
	s.await("a", 0, "switchover a --group g1", "") // a has now applied the slot record
	cluster.Until(t, time.Minute, func() error { return s.client().Set(t.Context(), "b", "b", 0).Err() })
	if err := errors.Join(s.nodes["a"].Process.Signal(syscall.SIGTERM), s.nodes["a"].Wait()); err != nil {
		t.Fatal(err)
	}

	original, stripped := s.file("a", "repld.yml"), s.file("a", "without-slots.yml")
	unknown := regexp.MustCompile(`(slot_space|archive|state): .*\n|, slots: "[^"]*"|, witnesses: \[[^\]]*\]`)
	if err := os.WriteFile(stripped, []byte(unknown.ReplaceAllString(read(t, original), "")), 0o600); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{original: "slot_space", stripped: "unknown state format: version 4"} {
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
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	stderr, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { cancel(); _ = cmd.Wait() }()
	var logged []string
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		if strings.Contains(lines.Text(), text) {
			return
		}
		logged = append(logged, lines.Text())
	}
	t.Fatalf("%v has not logged %q:\n%s", cmd.Args, text, strings.Join(logged, "\n"))
}
