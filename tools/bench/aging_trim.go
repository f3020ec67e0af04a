package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

const trimmedElements, keptElements = 1_000_000, 1000

// trim is a command that removes all but the last keptElements of the collection "large".
type trim struct {
	name      string
	arguments []string
	length    string // the command that counts the elements
	add       func(c *agingClient, i int)
}

var trims = []trim{
	{"LTRIM", []string{fmt.Sprint(-keptElements), "-1"}, "LLEN", func(c *agingClient, _ int) {
		c.command("RPUSH", 2).words("large").bytes(c.payload(32))
	}},
	{"XTRIM", []string{"MAXLEN", fmt.Sprint(keptElements)}, "XLEN", func(c *agingClient, _ int) {
		c.command("XADD", 4).words("large", "*", "v").bytes(c.payload(32))
	}},
	{"ZREMRANGEBYSCORE", []string{"-inf", fmt.Sprint(trimmedElements - 1)}, "ZCARD", func(c *agingClient, i int) {
		c.command("ZADD", 3).words("large").number(i).numbered(eventPrefix, keyNumber(i))
	}},
}

// measureTrims measures each of trims on a new node.
func (r *agingReport) measureTrims(ctx context.Context, o options) error {
	var errs []error
	for _, x := range trims {
		s, err := newSingleServer(o, "repld")
		if err != nil {
			return err
		}
		if err = os.RemoveAll(s.dir); err == nil {
			err = r.measureTrim(ctx, o, s, x)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", x.name, err), s.exitErrors())
		}
		s.stop()
	}
	return errors.Join(errs...)
}

// measureTrim measures from the command until the node is idle, and so includes the rows that it
// removes in the background. It restarts the node first, because the heap that the load has left
// would hide the memory that the command needs.
func (r *agingReport) measureTrim(ctx context.Context, o options, s *singleServer, x trim) error {
	if err := s.restart(ctx, o, unix.SIGTERM, true); err != nil {
		return err
	}
	if err := newAgingData(o).fill(ctx, s.socket, trimmedElements+keptElements, x.add); err != nil {
		return err
	}
	if err := s.restart(ctx, o, unix.SIGTERM, true); err != nil {
		return err
	}
	const quiet = time.Second
	idle := func() error { s.awaitIdle(ctx, quiet, o.settleTime); return ctx.Err() }
	usual, err := longestWait(s.socket, idle)
	if err != nil {
		return err
	}
	node := s.all[0]
	before := node.rss()
	if err := node.resetPeak(); err != nil {
		return err
	}
	name := x.name + " of 1 M elements"
	wait, err := longestWait(s.socket, func() error {
		return errors.Join(r.timed(name, func() error { return x.run(s.socket) }), idle())
	})
	if err != nil {
		return err
	}
	peak, err := node.peak()
	if err != nil {
		return err
	}
	r.add(name+": another writer's longest wait, ms", 1000*wait.Seconds())
	r.add(name+": that wait before the command, ms", 1000*usual.Seconds())
	r.add(name+": added memory, MiB", float64(max(0, peak-before))/(1<<20))
	return nil
}

// run sends the command and checks what it has left.
func (x trim) run(address string) error {
	return withPipeline(address, func(p *pipeline) error {
		if err := p.command(x.name, 1+len(x.arguments)).words("large").words(x.arguments...).flush(); err != nil {
			return err
		}
		if _, err := fmt.Fprintf(p, "%s large\r\n", x.length); err != nil {
			return err
		}
		return p.simple(fmt.Sprint(":", keptElements))
	})
}

// longestWait returns the highest latency of a client that writes every 2 ms while fn runs.
func longestWait(address string, fn func() error) (longest time.Duration, err error) {
	done := make(chan error, 1)
	go func() { done <- fn() }()
	err = withPipeline(address, func(p *pipeline) error {
		for ; len(done) == 0; time.Sleep(2 * time.Millisecond) {
			began := time.Now()
			if err := p.command("SET", 2).words("other", "1").flush(); err != nil {
				return err
			}
			longest = max(longest, time.Since(began))
		}
		return nil
	})
	return longest, errors.Join(err, <-done)
}
