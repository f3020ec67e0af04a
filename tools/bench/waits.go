package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// waitsData is sent once for every 100 of -keys.
const waitsData = "HSET hash 100*f<i>:<j>,<30B>; RPUSH list 100*<30B>; ZADD board 100*<1000000>,m<i>:<j>; " +
	"SADD set 100*m<i>:<j>; SADD set2 100*m<i>:<j>; MSET 100*key:<i>:<j>,<30B>"

// waitsRow is a large command, and the small write that another client sends beside it.
type waitsRow struct{ large, write string }

const unrelatedWrite = "SET other 1"

var waitsRows = []waitsRow{
	{"PING", unrelatedWrite}, // shows the noise
	{"HGETALL hash", unrelatedWrite},
	{"SINTERCARD 2 set set2", unrelatedWrite},
	{"LPOS list absent", unrelatedWrite},
	{"LREM list 0 absent", unrelatedWrite},
	{"LREM list 0 absent", "RPUSH list x"}, // makes repld read again, under its lock
	{"SUNIONSTORE union set set2", unrelatedWrite},
	{"ZUNIONSTORE sum 1 board", unrelatedWrite},
}

const (
	probeInterval = 2 * time.Millisecond
	// probeTail is how long the small commands go on after the reply, to meet later work.
	probeTail = 100 * time.Millisecond
)

// waitsRun runs bench -waits.
func waitsRun(ctx context.Context, o options) error {
	servers, stop, err := startLoaded(ctx, o, waitsData, max(o.keys/100, 1))
	defer stop()
	if err != nil {
		return err
	}
	report := comparison{Machine: machineFacts(o), Unit: "ms", Systems: o.systems}
	for _, row := range waitsRows {
		name := strings.Fields(row.large)[0] + " and " + strings.Fields(row.write)[0]
		for _, s := range slices.Repeat(servers, o.rounds) {
			took, waits, err := waitsBeside(ctx, s.socket, row.large, "GET key:0:0", row.write)
			if err := errors.Join(err, s.awaitIdle()); err != nil {
				return errors.Join(fmt.Errorf("%s: %w", s.id, err), s.exitErrors())
			}
			report.add(name+": large command", s.id, 1000*took.Seconds())
			report.add(name+": longest GET", s.id, 1000*waits[0].Seconds())
			report.add(name+": longest write", s.id, 1000*waits[1].Seconds())
		}
	}
	report.print(os.Stdout)
	return writeJSON(o.json, report)
}

// startLoaded starts -systems, sends each n requests, and restarts those that store tables. All
// then sync their writes. The caller must call stop, also after an error.
func startLoaded(
	ctx context.Context, o options, data requestTemplate, n int,
) (servers []*commandServer, stop func(), err error) {
	stop = func() {
		for _, s := range servers {
			s.stop()
		}
	}
	for _, id := range o.systems {
		fmt.Fprintln(os.Stderr, "load", id)
		s := &commandServer{deployment: &deployment{}, id: id}
		servers = append(servers, s)
		if err = s.start(ctx, o); err == nil {
			err = s.send(ctx, o, data, 0, n)
		}
		if s.synced = true; err == nil && s.restart != nil {
			err = s.restart()
		}
		if err != nil {
			return servers, stop, fmt.Errorf("%s: %w", id, err)
		}
	}
	return servers, stop, nil
}

// awaitIdle waits up to 5 s for the end of background work, which would delay the next server.
func (s *commandServer) awaitIdle() error {
	const period = 50 * time.Millisecond
	for range 100 {
		before, err1 := s.processorTime()
		time.Sleep(period)
		after, err2 := s.processorTime()
		if err := errors.Join(err1, err2); err != nil || after-before < period/10 {
			return err
		}
	}
	return nil
}

// waitsBeside returns the duration of a large command, and the longest one of each small command,
// which a client of its own repeats meanwhile.
func waitsBeside(
	ctx context.Context, address, large string, small ...string,
) (took time.Duration, waits []time.Duration, err error) {
	probing, stop := context.WithCancel(ctx)
	var connected, probes sync.WaitGroup
	errs := make([]error, len(small))
	waits = make([]time.Duration, len(small))
	for i, command := range small {
		connected.Add(1)
		probes.Go(func() {
			ready := sync.OnceFunc(connected.Done)
			defer ready()
			errs[i] = withPipeline(address, func(p *pipeline) error {
				_, err := p.timeCommand(command) // fills the caches
				ready()
				for err == nil && (probing.Err() == nil || waits[i] == 0) {
					time.Sleep(probeInterval)
					var wait time.Duration
					wait, err = p.timeCommand(command)
					waits[i] = max(waits[i], wait)
				}
				return err
			})
		})
	}
	connected.Wait()
	err = withPipeline(address, func(p *pipeline) (err error) {
		took, err = p.timeCommand(large)
		return err
	})
	time.Sleep(probeTail)
	stop()
	probes.Wait()
	return took, waits, errors.Join(err, ctx.Err(), errors.Join(errs...))
}

func (p *pipeline) timeCommand(line string) (time.Duration, error) {
	args, began := strings.Fields(line), time.Now()
	err := p.command(args[0], len(args)-1).words(args[1:]...).flush()
	return time.Since(began), err
}
