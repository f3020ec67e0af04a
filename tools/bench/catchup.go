package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/cluster/harness"
	"repld/wal"
)

// catchup measures how fast a stopped standby catches up from the log, with idle clients and with
// 16 writers. The cluster has three nodes, so the other standby acknowledges writes. For
// comparison, it also measures the disk's write rate and the apply rate.
func catchup(ctx context.Context, o options) (out []part, err error) {
	newBlocks, over, err := diskRates(o.dir)
	if err != nil {
		return nil, err
	}
	out = append(out, part{"disk: new blocks, 1 MiB writes, synced at the end", newBlocks, "MB/s"},
		part{"disk: the same blocks again", over, "MB/s"})
	built, _, err := buildLog(ctx, o, o.keys)
	if err != nil {
		return nil, err
	}
	replay, err := replayLog(ctx, o)
	if err != nil {
		return nil, err
	}
	out = append(out, part{"evaluate, log, apply on the active, one caller", built, "records/s"},
		part{"replay of a log into an empty state", replay, "records/s"})
	dir, err := o.folder("s")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	run, err := startRepldWith(ctx, o, dir, dataNodes(3), nil)
	defer run.stop()
	if err != nil {
		return nil, err
	}
	c := &catchupBench{o: o, run: run, active: run.nodes[0], standby: run.nodes[2]}
	for _, f := range []func(context.Context) ([]part, error){c.idle, c.busy} {
		got, err := f(ctx)
		if err != nil {
			return nil, errors.Join(err, run.exitErrors())
		}
		out = append(out, got...)
	}
	return out, nil
}

// catchupBench is a cluster with one standby that is stopped and restarted.
type catchupBench struct {
	o               options
	run             *deployment
	active, standby *repldNode
}

// progress is the status of that standby at one point in time.
type progress struct {
	at time.Time
	admin.NodeStatus
}

// buildBacklog stops the standby and writes every key. It returns the active's status, which has
// the log position to catch up to.
func (c *catchupBench) buildBacklog(ctx context.Context) (end admin.NodeStatus, bytesPerRecord float64, err error) {
	before, err := c.active.Status(ctx)
	if err != nil {
		return end, 0, err
	}
	c.run.halt(c.standby.server)
	net := loopbackBytes()
	if err := fill(ctx, c.run, c.o); err != nil {
		return end, 0, err
	}
	net = loopbackBytes() - net
	if end, err = c.active.Status(ctx); err != nil {
		return end, 0, err
	}
	fmt.Fprintf(os.Stderr, "  missed: LSN %d to %d, %d bytes over the loopback to the other standby\n", before.End.LSN, end.End.LSN, net)
	return end, float64(net) / float64(end.End.LSN-before.End.LSN), nil
}

// restartStandby starts the standby and records its progress as long as until returns false.
func (c *catchupBench) restartStandby(ctx context.Context, until func(admin.NodeStatus) bool) ([]progress, error) {
	if err := c.run.launch(c.standby.server); err != nil {
		return nil, err
	}
	var seen []progress
	limit, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		if st, err := c.standby.Status(limit); err == nil {
			seen = append(seen, progress{time.Now(), st})
			if until(st) {
				return seen, nil
			}
		}
		select {
		case <-tick.C:
		case <-limit.Done():
			return nil, errors.Join(fmt.Errorf("the standby is not back: %w", limit.Err()), c.run.exitErrors())
		}
	}
}

// rate returns the records per second by which the LSN selected by of advanced.
func rate(seen []progress, of func(admin.NodeStatus) uint64) float64 {
	for i := 1; i < len(seen); i++ {
		if of(seen[i].NodeStatus) > of(seen[0].NodeStatus) {
			first, last := seen[i-1], seen[len(seen)-1]
			for j := i; j < len(seen); j++ {
				if of(seen[j].NodeStatus) == of(last.NodeStatus) {
					last = seen[j]
					break
				}
			}
			return float64(of(last.NodeStatus)-of(first.NodeStatus)) / last.at.Sub(first.at).Seconds()
		}
	}
	return 0
}

func durableOf(s admin.NodeStatus) uint64 { return uint64(s.Durable.LSN) }
func appliedOf(s admin.NodeStatus) uint64 { return uint64(s.Applied.LSN) }

func (c *catchupBench) idle(ctx context.Context) ([]part, error) {
	end, wire, err := c.buildBacklog(ctx)
	if err != nil {
		return nil, err
	}
	seen, err := c.restartStandby(ctx, func(s admin.NodeStatus) bool { return s.Applied.LSN >= end.End.LSN })
	if err != nil {
		return nil, err
	}
	d := rate(seen, durableOf)
	return []part{
		{"network between two nodes, headers counted, large frames", wire, "bytes/record"},
		{"catch-up from the log, idle clients: durable", d, "records/s"},
		{"catch-up from the log, idle clients: durable", d * wire / 1e6, "MB/s"},
		{"catch-up from the log, idle clients: applied", rate(seen, appliedOf), "records/s"},
	}, nil
}

func (c *catchupBench) busy(ctx context.Context) ([]part, error) {
	if _, _, err := c.buildBacklog(ctx); err != nil {
		return nil, err
	}
	x := row{requestSet, 16, 1, c.o.value}
	alone, err := load(ctx, c.run, x, c.o)
	if err != nil {
		return nil, err
	}
	begin, err := c.active.Status(ctx)
	if err != nil {
		return nil, err
	}
	type loaded struct {
		sample
		err error
	}
	done := make(chan loaded, 1)
	go func() {
		s, err := load(ctx, c.run, x, c.o)
		done <- loaded{s, err}
	}()
	seen, err := c.restartStandby(ctx, func(s admin.NodeStatus) bool { return s.Durable.LSN >= begin.End.LSN })
	with := <-done
	if err := errors.Join(err, with.err); err != nil {
		return nil, err
	}
	took := seen[len(seen)-1].at.Sub(seen[0].at).Seconds()
	return []part{
		{"SET of 16 clients, the standby away", alone.PerSecond, "operations/s"},
		{"SET of 16 clients while it catches up", with.PerSecond, "operations/s"},
		{"what they keep", with.PerSecond / alone.PerSecond, "×"},
		{"catch-up meanwhile: durable", rate(seen, durableOf), "records/s"},
		{"catch-up meanwhile: time until it had all that was missed (the clients wrote for a set time)", took, "s"},
	}, nil
}

// seeding repeatedly erases a standby's data after the log has been trimmed, so that the standby
// needs a snapshot.
func seeding(ctx context.Context, o options) ([]part, error) {
	dir, err := o.folder("seed")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	shortLog := harness.Settings{"wal.segment_size": "16MiB", "wal.retain": "32MiB"}
	run, err := startRepldWith(ctx, o, dir, dataNodes(3), shortLog)
	defer run.stop()
	if err != nil {
		return nil, err
	}
	c := &catchupBench{o: o, run: run, active: run.nodes[0], standby: run.nodes[2]}
	if err := fill(ctx, run, o); err != nil {
		return nil, err
	}
	if err := c.active.wait(ctx, run, func(s admin.NodeStatus) bool { return s.Start.LSN > 0 }); err != nil {
		return nil, fmt.Errorf("the log is not trimmed: %w", err)
	}
	end, err := c.active.Status(ctx)
	if err != nil {
		return nil, err
	}
	return medians(o.rounds, func(int) ([]part, error) { return c.measureSeeding(ctx, end.End.LSN) })
}

// measureSeeding restarts the standby without data and measures the snapshot transfer.
func (c *catchupBench) measureSeeding(ctx context.Context, end wal.LSN) ([]part, error) {
	c.run.halt(c.standby.server)
	if err := os.RemoveAll(c.standby.Dir); err != nil {
		return nil, err
	}
	disk, _, err := diskRates(c.o.dir)
	if err != nil {
		return nil, err
	}
	seen, err := c.restartStandby(ctx, func(s admin.NodeStatus) bool { return s.Applied.LSN >= end })
	if err != nil {
		return nil, err
	}
	var begun, ended time.Time
	for _, p := range seen {
		switch {
		case p.Link == "snapshot" && begun.IsZero():
			begun = p.at
		case p.Link != "snapshot" && !begun.IsZero() && ended.IsZero():
			ended = p.at
		}
	}
	last := seen[len(seen)-1]
	if ended.IsZero() || last.Seed == nil {
		return nil, errors.New("the blank standby was not seeded")
	}
	size := float64(last.StateBytes) / 1e6
	rate := size / ended.Sub(begun).Seconds()
	return []part{
		{"disk: new blocks, 1 MiB writes, synced at the end", disk, "MB/s"},
		{"seeding by a snapshot: its files", size, "MB"},
		{"seeding by a snapshot: bandwidth from its first byte until it is installed", rate, "MB/s"},
		{"seeding by a snapshot: that bandwidth against the disk's, just before", rate / disk, "×"},
		{"seeding by a snapshot: from the first sight of the blank node until it has all", last.at.Sub(seen[0].at).Seconds(), "s"},
	}, nil
}

// diskRates returns the rates, in MB/s, of writing a new file and of overwriting it.
func diskRates(dir string) (fresh, again float64, err error) {
	const size, piece = 512 << 20, 1 << 20
	f, err := os.Create(filepath.Join(dir, "disk"))
	if err != nil {
		return 0, 0, err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	b := make([]byte, piece)
	var rates [2]float64
	for i := range rates {
		start := time.Now()
		for at := int64(0); at < size; at += piece {
			if _, err := f.WriteAt(b, at); err != nil {
				return 0, 0, err
			}
		}
		if err := f.Sync(); err != nil {
			return 0, 0, err
		}
		rates[i] = size / 1e6 / time.Since(start).Seconds()
	}
	return rates[0], rates[1], nil
}

// loopbackBytes returns the byte counter of the loopback device. Clients use Unix sockets, so it
// measures the traffic between nodes.
func loopbackBytes() int64 {
	text, err := os.ReadFile("/proc/net/dev")
	if err != nil {
		return 0
	}
	for line := range strings.SplitSeq(string(text), "\n") {
		if rest, ok := strings.CutPrefix(strings.TrimSpace(line), "lo:"); ok {
			if f := strings.Fields(rest); len(f) > 0 {
				n, _ := strconv.ParseInt(f[0], 10, 64)
				return n
			}
		}
	}
	return 0
}
