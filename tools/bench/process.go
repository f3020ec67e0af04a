package main

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// process is a child process.
type process struct {
	name       string
	cmd        *exec.Cmd
	log        string
	done       chan struct{}
	stopSignal os.Signal // requests a graceful stop
}

func start(name, log, program string, args ...string) (*process, error) {
	return startAs(nil, name, log, program, args...)
}

// startAs starts a child process as user, or as the current user if user is nil.
func startAs(user *syscall.Credential, name, log, program string, args ...string) (*process, error) {
	out, err := os.Create(log)
	if err != nil {
		return nil, err
	}
	defer out.Close()
	p := &process{name: name, cmd: exec.Command(program, args...), log: log, done: make(chan struct{}), stopSignal: syscall.SIGTERM}
	p.cmd.Stdout, p.cmd.Stderr = out, out
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Credential: user}
	if err := p.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", program, err)
	}
	go func() {
		_ = p.cmd.Wait() // the exit status is in ProcessState
		close(p.done)
	}()
	return p, nil
}

// stop requests a graceful stop, and kills the process after a timeout.
func (p *process) stop() {
	_ = p.cmd.Process.Signal(p.stopSignal) // an error means that it ended already
	select {
	case <-p.done:
	case <-time.After(15 * time.Second):
		_ = p.cmd.Process.Kill()
		<-p.done
	}
}

// alive returns an error with the tail of the log if the process has exited.
func (p *process) alive() error {
	select {
	case <-p.done:
		text, _ := os.ReadFile(p.log)
		return fmt.Errorf("%s ended: %v\n%s", p.name, p.cmd.ProcessState, text[max(0, len(text)-2000):])
	default:
		return nil
	}
}
