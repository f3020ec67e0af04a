//go:build integration

package frozen

import (
	"os/exec"
	"syscall"
	"testing"
	"time"
)

func TestWait(t *testing.T) {
	t.Parallel()
	c := exec.Command("sleep", "600")
	c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	if err := Wait(c.Process.Pid, 10*time.Millisecond); err == nil {
		t.Error("it stands still without a signal")
	}
	if err := c.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	if err := Wait(c.Process.Pid, time.Minute); err != nil {
		t.Error(err)
	}
	_ = c.Process.Kill()
	_ = c.Wait()
	if err := Wait(c.Process.Pid, time.Minute); err == nil {
		t.Error("it stands still and has ended")
	}
}
