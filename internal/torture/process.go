package torture

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"

	"repld/internal/testutil/proc"
)

// process is a child process whose output is appended to a file.
type process struct {
	cmd  *exec.Cmd
	done chan struct{} // closed when it has ended
}

// launch starts a program. It dies with this process (Pdeathsig), so that a killed run leaves
// nothing running.
func launch(logPath string, env []string, args ...string) (*process, error) {
	out, err := os.OpenFile(logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	defer out.Close()
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = append(os.Environ(), env...)
	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", args[0], err)
	}
	p := &process{cmd: cmd, done: make(chan struct{})}
	go func() {
		_ = cmd.Wait() // the result is in ProcessState
		close(p.done)
	}()
	return p, nil
}

func (p *process) pid() int { return p.cmd.Process.Pid }

func (p *process) alive() bool {
	if p == nil {
		return false
	}
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

func (p *process) signal(s syscall.Signal) error {
	err := p.cmd.Process.Signal(s)
	if errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("process %d exited unexpectedly: %v", p.pid(), p.cmd.ProcessState)
	}
	return err
}

// kill ends the process with SIGKILL. It reports whether it still ran.
func (p *process) kill() bool {
	if !p.alive() {
		return false
	}
	err := p.cmd.Process.Kill()
	<-p.done
	return err == nil && p.killed()
}

// killed reports whether the process died of SIGKILL from any sender.
func (p *process) killed() bool {
	if p.alive() || p.cmd.ProcessState == nil {
		return false
	}
	st, ok := p.cmd.ProcessState.Sys().(syscall.WaitStatus)
	return ok && st.Signaled() && st.Signal() == syscall.SIGKILL
}

// waitExit waits for the process to exit.
func (p *process) waitExit(limit time.Duration) error {
	t := time.NewTimer(limit)
	defer t.Stop()
	select {
	case <-p.done:
		return nil
	case <-t.C:
		return fmt.Errorf("process %d did not exit within %v", p.pid(), limit)
	}
}

// freeze sends SIGSTOP and waits until all threads have stopped.
func (p *process) freeze() error {
	if err := p.signal(syscall.SIGSTOP); err != nil {
		return err
	}
	return proc.WaitFrozen(p.pid(), 20*time.Second)
}
