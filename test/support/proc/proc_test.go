//go:build integration

package proc

import (
	"errors"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

func startShell(t *testing.T, script string) *Process {
	t.Helper()
	p, err := Start(exec.Command("sh", "-c", script), filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.Kill() })
	return p
}

func TestFreezeAndKill(t *testing.T) {
	t.Parallel()
	p := startShell(t, "exec sleep 600")
	if err := WaitFrozen(p.PID(), 10*time.Millisecond); err == nil {
		t.Error("the process counts as frozen without a signal")
	}
	if err := p.Freeze(); err != nil {
		t.Error(err)
	}
	if !p.Kill() || p.Alive() || !p.Killed() {
		t.Errorf("the frozen process was not killed: %v", p.State())
	}
	if err := WaitFrozen(p.PID(), time.Minute); err == nil {
		t.Error("the process counts as frozen after its exit")
	}
}

func TestUnexpectedExitIsReported(t *testing.T) {
	t.Parallel()
	p := startShell(t, "echo starting; echo disk is full >&2; exit 3")
	if err := p.WaitSuccess(time.Minute); err == nil || p.State().ExitCode() != 3 {
		t.Fatalf("WaitSuccess returned %v after %v", err, p.State())
	}
	err := p.Stop(syscall.SIGTERM, time.Minute)
	if !errors.Is(err, ErrExited) || !strings.HasSuffix(err.Error(), ": disk is full") {
		t.Errorf("Stop returned %v, want ErrExited and the last line of the log", err)
	}
	if p.Kill() {
		t.Error("Kill reports that the process still ran")
	}
}
