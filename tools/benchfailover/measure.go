package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// failures lists the failure modes in the order in which they are measured.
var failures = []string{"kill9", "host", "pause", "switchover"}

// system is a system under test.
type system struct {
	name   string // used in flags and directory names
	title  string
	ours   bool
	modes  []string
	rounds int
	pause  time.Duration // between rounds
	make   func(o options, m *machines) (cluster, error)
}

// cluster is a running system.
type cluster interface {
	dial(node int) (conn, error)
	process(node int) string // the name of a node's process
	active() (int, error)    // the node that accepts writes
	healthy() error          // nil if all nodes are in sync
	switchover() error
}

const (
	settleLimit  = 90 * time.Second
	resumeLimit  = 60 * time.Second
	quietBefore  = 200 * time.Millisecond // period of normal writes before each failure
	measureAfter = 300 * time.Millisecond
)

// measure runs all rounds for a system. On error it also returns any results so far.
func measure(ctx context.Context, o options, s system) (r *report, err error) {
	dir := filepath.Join(o.dir, s.name)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	m, err := newMachines(dir)
	if err != nil {
		return nil, err
	}
	defer m.close()
	c, err := s.make(o, m)
	if err != nil {
		return nil, err
	}
	if err := until(settleLimit, c.healthy); err != nil {
		return nil, fmt.Errorf("start: %w", err)
	}
	home := []int{0, 1, 2}
	if some, ok := c.(interface{ data() []int }); ok {
		home = some.data()
	}
	w := startWriters(c.dial, home)
	defer w.end()
	r = newReport(s.title, s.ours)
	defer func() { _, r.Acked, _, _ = w.stats() }()
	for _, mode := range s.modes {
		if !slices.Contains(names(o.modes), mode) {
			continue
		}
		if mode == "host" && !m.namespaces() {
			r.note("host: not measured, that needs network namespaces (root)")
			continue
		}
		for round := range min(o.rounds, s.rounds) {
			if err := ctx.Err(); err != nil {
				return r, err
			}
			began := time.Now()
			gap, errors, lost, err := runRound(m, c, w, mode)
			if err != nil {
				return r, fmt.Errorf("%s, round %d: %w (see %s)", mode, round+1, err, dir)
			}
			r.add(mode, errors, gap)
			r.Lost += lost
			if o.debug {
				fmt.Fprintf(os.Stderr, "%s %s %d: %s, %d errors, %d lost; until now %v\n", s.name, mode, round+1, gap.Round(time.Millisecond), errors, lost, w.takeErrorCounts())
			}
			if o.slow > 0 && gap > o.slow {
				fmt.Fprintf(os.Stderr, "%s %s %d took %s: %s\n%s", s.name, mode, round+1, gap.Round(time.Millisecond), w.describeGap(), m.logsSince(began))
			}
			time.Sleep(s.pause)
		}
	}
	return r, nil
}

// runRound injects one failure and returns the longest gap between two acknowledged writes.
func runRound(m *machines, c cluster, w *writers, mode string) (gap time.Duration, errors, lost int, err error) {
	if err := until(settleLimit, c.healthy); err != nil {
		return 0, 0, 0, fmt.Errorf("before: %w", err)
	}
	active, err := waitForActive(c)
	if err != nil {
		return 0, 0, 0, err
	}
	w.begin()
	time.Sleep(quietBefore)
	undo, err := inject(m, c, mode, active)
	if err != nil {
		return 0, 0, 0, err
	}
	// Wait until another node has taken over and a later write is acknowledged.
	var taken time.Time
	err = until(resumeLimit, func() error {
		now, err := c.active()
		if err != nil || now == active {
			return fmt.Errorf("no node took over from node %d: %w", active, err)
		}
		if taken.IsZero() {
			taken = time.Now()
		}
		if _, _, _, last := w.stats(); last.Before(taken) {
			return fmt.Errorf("no write is acked")
		}
		return nil
	})
	if err != nil {
		return 0, 0, 0, err
	}
	time.Sleep(measureAfter)
	gap, _, errors, _ = w.stats()
	next, err := waitForActive(c)
	if err != nil {
		return 0, 0, 0, err
	}
	if lost, err = w.check(next); err != nil {
		return 0, 0, 0, err
	}
	return gap, errors, lost, undo()
}

// waitForActive waits until a node reports that it accepts writes, and returns that node.
func waitForActive(c cluster) (node int, err error) {
	err = until(settleLimit, func() (err error) {
		node, err = c.active()
		return err
	})
	return node, err
}

// inject injects a failure and returns a function that undoes it.
func inject(m *machines, c cluster, mode string, active int) (undo func() error, err error) {
	name := c.process(active)
	switch mode {
	case "kill9":
		err = m.servers[name].Check()
		m.servers[name].Kill()
		return func() error { return m.start(name, active) }, err
	case "pause":
		return m.servers[name].Resume, m.servers[name].Freeze()
	case "host":
		return func() error { return m.heal(active) }, m.isolate(active)
	}
	return func() error { return nil }, c.switchover()
}
