//go:build e2e

package e2e

import (
	"errors"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"
)

// TestRefusedCommandsReturn gives commands without a time limit to a held standby whose active is
// down. Each must end by itself with an error and a message (R12).
func TestRefusedCommandsReturn(t *testing.T) {
	t.Parallel()
	a, b := newSite(t, makeImage(t)).start("ab")
	a.do("replctl export /backup/repld/data.rdb")
	b.do("replctl hold")
	kill(a)
	b.awaitLoss(a)
	var running sync.WaitGroup
	for _, args := range []string{
		"promote", "promote a", "promote --allow-data-loss", "promote --to-lsn 999 --yes", "switchover", "switchover --cancel",
		"switchover a --at 03:30", "demote a", "hold a", "release a", "checkpoints a", "reseed b", "reseed a",
		"reseed b --from-archive --only", "verify", "drill", "backup create a", "backup protect 0123456789ab",
		"node add c --addr 192.0.2.14:7600", "node remove a", "node replace a d --addr 192.0.2.13:7600",
		"node set-address a 192.0.2.33:7600", "upgrade finalize", "import /backup/repld/data.rdb", "salvage apply 1-1-0000000000000000",
		"diverged export 1-1-0000000000000000", "slots status", "group move default --from a --to b", "doctor",
	} {
		running.Go(func() {
			cmd := b.Command("chroot", append([]string{b.root, "replctl"}, strings.Fields(args)...)...)
			var out strings.Builder
			cmd.Stdout, cmd.Stderr = &out, &out
			err := cmd.Start()
			if err == nil {
				defer time.AfterFunc(waitLong, func() { _ = cmd.Process.Kill() }).Stop()
				err = cmd.Wait()
			}
			if exit := (*exec.ExitError)(nil); !errors.As(err, &exit) || !exit.Exited() || out.Len() == 0 || strings.Contains(out.String(), "unknown ") && exit.ExitCode() == 2 {
				t.Errorf("replctl %s: %v\n%s", args, err, &out)
			}
		})
	}
	running.Wait()
}
