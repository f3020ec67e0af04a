// Package strace injects faults into the system calls of a process that a test has started.
package strace

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"time"

	"repld/test/support/proc"
)

// SkipReason returns why strace cannot inject faults on this machine, or "". It probes only
// once.
var SkipReason = sync.OnceValue(func() string {
	if _, err := exec.LookPath("strace"); err != nil {
		return "strace is not installed"
	}
	child, err := proc.Start(exec.Command("sleep", "30"), os.DevNull)
	if err != nil {
		return err.Error()
	}
	defer child.Kill()
	s, err := Attach(child.PID(), os.DevNull, "fsync:error=EIO")
	if err != nil {
		return err.Error()
	}
	s.Kill()
	return ""
})

// Attach makes strace inject faults, each given as syscall:action, until strace is killed or
// the process exits.
func Attach(pid int, logPath string, inject ...string) (*proc.Process, error) {
	args := []string{"-f", "-o", os.DevNull, "-p", strconv.Itoa(pid)}
	for _, i := range inject {
		args = append(args, "-e", "inject="+i)
	}
	s, err := proc.Start(exec.Command("strace", args...), logPath)
	if err != nil {
		return nil, err
	}
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		if err == nil && !strings.Contains(string(b), "TracerPid:\t0\n") {
			return s, nil
		}
		if !s.Alive() || time.Now().After(deadline) {
			s.Kill()
			return nil, fmt.Errorf("strace cannot attach to process %d: ptrace is not permitted on this machine", pid)
		}
	}
}

// DelaySyncs is like [Attach], and makes each sync take longer. It fails AIO, so that the log falls
// back to a system call that can be delayed.
func DelaySyncs(pid int, logPath string, by time.Duration) (*proc.Process, error) {
	delay := fmt.Sprint("fsync,fdatasync:delay_enter=", by.Microseconds())
	return Attach(pid, logPath, "io_submit:error=EAGAIN", delay)
}
