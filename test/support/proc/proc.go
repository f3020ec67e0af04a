// Package proc starts, signals and waits for the child processes of tests and tools. On Linux, a
// child dies with its parent, so a killed run leaves nothing running.
package proc

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"repld/internal/base/platform"
)

// freezeLimit is how long a process may take to stop after SIGSTOP.
const freezeLimit = time.Minute

// ErrExited is in the error for a process that should have been running.
var ErrExited = errors.New("exited unexpectedly")

// Process is a child process. Any goroutine may call its methods. A nil Process was never started:
// it is not alive, and cannot be signaled.
type Process struct {
	cmd  *exec.Cmd
	log  string
	done chan struct{} // closed when cmd.ProcessState is set
}

// Start starts cmd, and appends its output to the file at log. Output that cmd already redirects
// stays redirected.
func Start(cmd *exec.Cmd, log string) (*Process, error) {
	out, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	defer out.Close()
	if cmd.Stdout == nil {
		cmd.Stdout = out
	}
	if cmd.Stderr == nil {
		cmd.Stderr = out
	}
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	platform.SignalOnParentExit(cmd.SysProcAttr, syscall.SIGKILL)
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", cmd.Args[0], err)
	}
	p := &Process{cmd: cmd, log: log, done: make(chan struct{})}
	go func() {
		_ = cmd.Wait() // the result is in ProcessState
		close(p.done)
	}()
	return p, nil
}

// PID returns the process ID.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Alive reports whether the process has started and not exited.
func (p *Process) Alive() bool { return p != nil && p.State() == nil }

// State returns how the process exited, or nil while it runs.
func (p *Process) State() *os.ProcessState {
	select {
	case <-p.done:
		return p.cmd.ProcessState
	default:
		return nil
	}
}

// Check returns nil while the process runs, and then [ErrExited] with the last line of its log.
func (p *Process) Check() error {
	switch {
	case p == nil:
		return errors.New("the process was not started")
	case p.Alive():
		return nil
	default:
		return fmt.Errorf("process %d %w (%v): %s", p.PID(), ErrExited, p.State(), LastLine(p.log))
	}
}

// Signal sends a signal. It fails if the process has exited.
func (p *Process) Signal(s syscall.Signal) error {
	if err := p.Check(); err != nil {
		return err
	}
	err := p.cmd.Process.Signal(s)
	if errors.Is(err, os.ErrProcessDone) {
		<-p.done
		return p.Check()
	}
	return err
}

// Kill ends the process with SIGKILL and waits for it. It reports whether the process still ran.
func (p *Process) Kill() bool {
	if p.Signal(syscall.SIGKILL) != nil {
		return false
	}
	<-p.done
	return p.Killed()
}

// Killed reports whether the process died of SIGKILL from any sender.
func (p *Process) Killed() bool {
	if p == nil || p.Alive() {
		return false
	}
	status, ok := p.State().Sys().(syscall.WaitStatus)
	return ok && status.Signaled() && status.Signal() == syscall.SIGKILL
}

// Freeze sends SIGSTOP and waits until the process has stopped, because it may respond until then.
func (p *Process) Freeze() error {
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	return WaitFrozen(p.PID(), freezeLimit)
}

// Resume continues a frozen process.
func (p *Process) Resume() error { return p.Signal(syscall.SIGCONT) }

// Done returns a channel that is closed when the process has exited.
func (p *Process) Done() <-chan struct{} { return p.done }

// Wait waits until the process has exited, with any status.
func (p *Process) Wait(limit time.Duration) error {
	select {
	case <-p.done:
		return nil
	case <-time.After(limit):
		return fmt.Errorf("process %d did not exit within %v", p.PID(), limit)
	}
}

// WaitSuccess is like [Process.Wait], and requires exit code 0.
func (p *Process) WaitSuccess(limit time.Duration) error {
	if err := p.Wait(limit); err != nil {
		return err
	}
	if !p.State().Success() {
		return fmt.Errorf("process %d ended with %v: %s", p.PID(), p.State(), LastLine(p.log))
	}
	return nil
}

// Stop sends s and requires exit code 0. It kills a process that still runs after limit.
func (p *Process) Stop(s syscall.Signal, limit time.Duration) error {
	if err := p.Signal(s); err != nil {
		return err
	}
	defer p.Kill()
	return p.WaitSuccess(limit)
}

// Output returns the content of the process's log, or why it cannot be read.
func (p *Process) Output() string {
	content, err := os.ReadFile(p.log)
	if err != nil {
		return err.Error()
	}
	return string(content)
}

// LastLine returns the last line of a log file, or why the file cannot be read.
func LastLine(path string) string {
	content, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}
	text := strings.TrimSpace(string(content))
	return text[strings.LastIndexByte(text, '\n')+1:]
}
