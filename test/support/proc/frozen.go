package proc

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"repld/internal/base/platform"
)

// WaitFrozen waits until all threads of a process have stopped, which is later than SIGSTOP was
// sent. It returns an error if that takes longer than limit or the process exits.
func WaitFrozen(pid int, limit time.Duration) error {
	for deadline := time.Now().Add(limit); ; time.Sleep(time.Millisecond) {
		ok, err := stopped(pid)
		if ok || err != nil {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("process %d did not stop within %v", pid, limit)
		}
	}
}

// stopped reports whether all threads of a process are in state T (stopped) or t (tracing stop).
func stopped(pid int) (bool, error) {
	if !platform.Linux {
		return stoppedByPS(pid)
	}
	tasks, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", pid))
	if err != nil {
		return false, err
	}
	there := false
	for _, t := range tasks {
		b, err := os.ReadFile(t + "/stat")
		if errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ESRCH) {
			continue // the thread has ended meanwhile
		}
		if err != nil {
			return false, err
		}
		// The name in parentheses may contain anything; the state follows the last one.
		_, rest, ok := strings.Cut(string(b[strings.LastIndexByte(string(b), ')')+1:]), " ")
		switch {
		case ok && (rest[0] == 'T' || rest[0] == 't'):
			there = true
		case ok && (rest[0] == 'Z' || rest[0] == 'X'): // dead
		default:
			return false, nil
		}
	}
	if !there {
		return false, fmt.Errorf("process %d has ended", pid)
	}
	return true, nil
}

// stoppedByPS reports whether ps shows a process as stopped, for systems without /proc.
func stoppedByPS(pid int) (bool, error) {
	state, err := exec.Command("ps", "-o", "state=", "-p", strconv.Itoa(pid)).Output()
	if err != nil { // also if the process has ended
		return false, fmt.Errorf("find process %d with ps: %w", pid, err)
	}
	return strings.Contains(string(state), "T"), nil
}
