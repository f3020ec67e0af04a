package main

import (
	"fmt"
	"os/exec"
	"syscall"
	"time"

	"repld/test/support/proc"
)

// process is a server under test.
type process struct {
	*proc.Process
	name       string
	stopSignal syscall.Signal // requests a graceful stop
}

func start(name, log, program string, args ...string) (*process, error) {
	return startAs(nil, name, log, program, args...)
}

// startAs starts a child process as user, or as the current user if user is nil.
func startAs(user *syscall.Credential, name, log, program string, args ...string) (*process, error) {
	cmd := exec.Command(program, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: user}
	p, err := proc.Start(cmd, log)
	if err != nil {
		return nil, err
	}
	return &process{p, name, syscall.SIGTERM}, nil
}

// stop requests a graceful stop, and kills the process after a timeout.
func (p *process) stop() { _ = p.Stop(p.stopSignal, 15*time.Second) } // exit codes differ by server

// alive returns an error with the end of the log if the process has exited.
func (p *process) alive() error {
	if err := p.Check(); err != nil {
		return fmt.Errorf("%s: %w", p.name, err)
	}
	return nil
}
