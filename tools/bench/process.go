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
	*proc.Process // of the last start
	name          string
	stopSignal    syscall.Signal // requests a graceful stop
	launcher      func() (*proc.Process, error)
}

// newProcess returns a server that does not run yet.
func newProcess(name string, launcher func() (*proc.Process, error)) *process {
	return &process{name: name, stopSignal: syscall.SIGTERM, launcher: launcher}
}

// program returns a server that runs a program on this machine.
func program(name, log, path string, args ...string) *process {
	return newProcess(name, func() (*proc.Process, error) { return proc.Start(exec.Command(path, args...), log) })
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
