package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// queues lists the job queue programs. Each connects to a socket, enqueues a number of jobs and
// then processes them, 64 at a time, and prints the seconds that each phase took. With the argument
// "wait" it waits for a replica to acknowledge each script, which repld does implicitly.
var queues = []struct {
	name string
	argv func(o options) []string
}{
	{"asynq", func(o options) []string { return []string{filepath.Join(o.bin, "clients"), "asynq-speed"} }},
	{"BullMQ", func(o options) []string { return []string{"node", filepath.Join(o.bin, "js", "bullmq-speed.cjs")} }},
}

const (
	jobClients  = 64
	jobBytes    = 100
	jobsTimeout = 5 * time.Minute
)

// jobs runs each job queue against each system in turn.
func (r *results) jobs(ctx context.Context, o options) error {
	all, left, err := systems(o)
	if err != nil {
		return err
	}
	r.LeftOut = left
	runs := make([]*deployment, len(all))
	for i, s := range all {
		fmt.Fprintln(os.Stderr, "start", s.name)
		run, stop, err := startAndWarm(ctx, o, s)
		if err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		defer stop()
		runs[i] = run
	}
	for _, q := range queues {
		x := row{Request: "jobs of " + q.name, Clients: jobClients, Pipeline: 1, Value: jobBytes}
		for round := range o.rounds {
			for k := range all {
				i := (round + k) % len(all)
				got, err := runs[i].doJobs(ctx, o, q.argv(o))
				if err != nil {
					return errors.Join(fmt.Errorf("%s: %s: %w", all[i].name, q.name, err), runs[i].exitErrors())
				}
				r.add(all[i].name, x, got)
			}
		}
	}
	r.order(all)
	return nil
}

// queueCommand returns the command that runs a program of [queues].
func (run *deployment) queueCommand(ctx context.Context, o options, argv []string) *exec.Cmd {
	argv = append(argv, run.socket, fmt.Sprint(o.jobs))
	if run.wait {
		argv = append(argv, "wait")
	}
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env = append(os.Environ(), "REDIS_USERNAME="+run.user.Name, "REDIS_PASSWORD="+run.user.Password)
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

func (run *deployment) doJobs(ctx context.Context, o options, argv []string) (sample, error) {
	if text, err := sendInline(run.socket, "FLUSHALL"); err != nil || !strings.HasPrefix(text, "+OK") {
		return sample{}, fmt.Errorf("FLUSHALL: %q, %w", text, err)
	}
	ctx, cancel := context.WithTimeout(ctx, jobsTimeout)
	defer cancel()
	cmd := run.queueCommand(ctx, o, argv)
	before := usageOf(run, o.dir)
	out, err := cmd.Output()
	if err != nil {
		return sample{}, err
	}
	var add, do float64
	if _, err := fmt.Sscan(string(out), &add, &do); err != nil {
		return sample{}, fmt.Errorf("%v printed %q: %w", argv, out, err)
	}
	took := time.Duration((add + do) * float64(time.Second))
	cost := usageOf(run, o.dir).since(before, o.jobs, took)
	cost.Generator = (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds()
	fmt.Fprintf(os.Stderr, "  %s: %d jobs: added %.0f/s, done %.0f/s, %.0f µs of servers' CPU each\n", filepath.Base(run.socket), o.jobs, float64(o.jobs)/add, float64(o.jobs)/do, cost.PerOp)
	return sample{PerSecond: float64(o.jobs) / (add + do), Cost: cost}, nil
}
