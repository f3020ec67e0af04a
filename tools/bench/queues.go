package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"time"

	"repld/internal/base/sleep"
)

// queueRow is a job or request of bench -queues. A client awaits the replies to each step.
type queueRow struct {
	name  string
	steps []requestTemplate
}

var queueRows = []queueRow{
	{"push and pop, as Sidekiq", []requestTemplate{"LPUSH queue <350B>", "BRPOP queue 5"}},
	{"and acknowledge, as Celery", []requestTemplate{
		"LPUSH tasks <1000B>", "BRPOP tasks 5",
		"MULTI; ZADD unacked:index <i> tag:<i>; HSET unacked tag:<i> <1000B>; EXEC",
		"MULTI; ZREM unacked:index tag:<i>; HDEL unacked tag:<i>; EXEC",
	}},
	{"session", []requestTemplate{"SET session:<i> <1000B> EX 60", "GET session:<i>", "EXPIRE session:<i> 60"}},
	{"lock", []requestTemplate{
		"SET lock:<i> owner:<i> NX PX 30000",
		"EVAL return(redis.call('GET',KEYS[1])==ARGV[1])and(redis.call('DEL',KEYS[1])) 1 lock:<i> owner:<i>",
	}},
	{"rate limit", []requestTemplate{"EVAL return{redis.call('INCR',KEYS[1]),redis.call('EXPIRE',KEYS[1],60)} 1 limit:<5000>"}},
}

// deferredWork is the time within which saved replies and the keys of queueRows expire.
const deferredWork = 85 * time.Second

// workload does a round's jobs on one system.
type workload struct {
	name string
	do   func(run *deployment, round int) error
}

func queueWorkloads(ctx context.Context, o options) (all []workload) {
	for _, q := range queues {
		all = append(all, workload{q.name, func(run *deployment, _ int) error {
			ctx, cancel := context.WithTimeout(ctx, jobsTimeout)
			defer cancel()
			return run.queueCommand(ctx, o, q.argv(o)).Run()
		}})
	}
	for _, row := range queueRows {
		all = append(all, workload{row.name, func(run *deployment, round int) error {
			return row.send(ctx, run, round*o.jobs, (round+1)*o.jobs)
		}})
	}
	return all
}

// queuesRun runs bench -queues.
func queuesRun(ctx context.Context, o options) error {
	all, left, err := systems(o)
	if err != nil || len(left) > 0 {
		return cmp.Or(err, fmt.Errorf("a system is missing: %q", left))
	}
	report := comparison{Machine: machineFacts(o), Unit: "µs of all servers"}
	runs := map[string]*deployment{}
	for _, s := range all {
		run, stop, err := startAndWarm(ctx, o, s)
		if err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		defer stop()
		run.wait = false // the cheapest use of a replica
		runs[s.id] = run
		report.Systems = append(report.Systems, s.id)
	}
	o.jobs = cmp.Or(o.jobs, 10_000)
	if err := measureQueues(ctx, o, runs, &report); err != nil {
		return err
	}
	report.print(os.Stdout)
	return writeJSON(o.json, report)
}

// measureQueues gives the systems their loads in turn. Each figure leaves out what the servers
// would have used without clients. The mean also counts the time between and after the loads, and
// so all work that a system has put off.
func measureQueues(ctx context.Context, o options, runs map[string]*deployment, report *comparison) error {
	idle, err := measureIdleCost(ctx, o, runs)
	if err != nil {
		return err
	}
	perJob := func(id string, before usage, start time.Time, jobs int) float64 {
		took := time.Since(start)
		all := usageOf(runs[id], o.dir).since(before, jobs, took).PerOp
		return all - idle[id]*float64(took.Milliseconds())/float64(jobs)
	}
	first := usagesOf(runs, o.dir)
	workloads, began := queueWorkloads(ctx, o), time.Now()
	for round := range o.rounds {
		fmt.Fprintf(os.Stderr, "round %d of %d\n", round+1, o.rounds)
		for _, w := range workloads {
			for id, run := range runs {
				before, start := usageOf(run, o.dir), time.Now()
				if err := w.do(run, round); err != nil {
					return errors.Join(fmt.Errorf("%s: %s: %w", id, w.name, err), run.exitErrors())
				}
				report.add(w.name, id, perJob(id, before, start, o.jobs))
			}
		}
	}
	fmt.Fprintln(os.Stderr, "wait", deferredWork, "for deferred work")
	if err := sleep.For(ctx, deferredWork); err != nil {
		return err
	}
	for id := range runs {
		report.add("mean, with deferred work", id, perJob(id, first[id], began, o.jobs*o.rounds*len(workloads)))
		report.add("idle, in each millisecond", id, idle[id])
	}
	fmt.Fprintln(os.Stderr, "the mean covers", time.Since(began).Round(time.Second))
	return nil
}

// measureIdleCost returns the microseconds that each system uses in a millisecond without clients.
func measureIdleCost(ctx context.Context, o options, runs map[string]*deployment) (map[string]float64, error) {
	const settle, period = 12 * time.Second, 20 * time.Second
	fmt.Fprintln(os.Stderr, "measure the idle time")
	if err := sleep.For(ctx, settle); err != nil { // the warm-up is archived and flushed
		return nil, err
	}
	before := usagesOf(runs, o.dir)
	err := sleep.For(ctx, period)
	idle := map[string]float64{}
	for id, after := range usagesOf(runs, o.dir) {
		idle[id] = after.since(before[id], int(period.Milliseconds()), period).PerOp
	}
	return idle, err
}

func usagesOf(runs map[string]*deployment, dir string) map[string]usage {
	all := map[string]usage{}
	for id, run := range runs {
		all[id] = usageOf(run, dir)
	}
	return all
}

// send shares the requests with the numbers from first to end among jobClients connections.
func (r queueRow) send(ctx context.Context, run *deployment, first, end int) error {
	var clients sync.WaitGroup
	errs := make([]error, jobClients)
	for client := range jobClients {
		clients.Go(func() { errs[client] = r.sendShare(ctx, run, first+client, end) })
	}
	clients.Wait()
	return cmp.Or(errs...)
}

func (r queueRow) sendShare(ctx context.Context, run *deployment, first, end int) error {
	conn, err := run.connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(jobsTimeout)); err != nil {
		return err
	}
	p, rng := &pipeline{respConn: conn}, rand.New(rand.NewPCG(uint64(first), 0))
	for i := first; i < end; i += jobClients {
		for _, step := range r.steps {
			p.addRequest(step.expand(rng, i, 0))
			if err := cmp.Or(ctx.Err(), p.flush()); err != nil {
				return err
			}
		}
	}
	return nil
}
