package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// sustainedBytes is the size of the values of one MSET, with which syncs limit no system.
	sustainedBytes = 16_000
	// sustainedQuiet is how long a server must be idle. repld can begin a compaction after 10 s.
	sustainedQuiet = 11 * time.Second
)

// writePhase is a step of bench -large sustained.
type writePhase struct {
	name      string
	share     float64 // of the keys
	random    bool    // otherwise each key is written once
	perSecond float64 // bytes; 0 for no limit
}

// At a lower rate, compactions keep up and so merge less at a time. Each byte then costs more.
var writePhases = []writePhase{
	{name: "load", share: 1},
	{name: "overwrite", share: 0.25, random: true},
	{name: "overwrite at 3 MB/s", share: 0.25, random: true, perSecond: 3e6},
}

// measureSustained measures writes together with the compactions that follow them.
func (r *largeReport) measureSustained(ctx context.Context, o options, s *singleServer) error {
	if err := s.restart(ctx, o, unix.SIGTERM, true); err != nil {
		return err
	}
	written := func() float64 { return float64(procField(s.all[0].PID(), "io", "write_bytes:")) }
	for _, p := range writePhases {
		cpu, before, began := s.cpuSeconds(), written(), time.Now()
		keys := p.share * float64(o.keys)
		waits, err := p.run(ctx, o, s.socket, int(keys))
		if err != nil {
			return errors.Join(fmt.Errorf("%s: %w", p.name, err), s.exitErrors())
		}
		r.add(p.name+", keys per s", keys/time.Since(began).Seconds())
		r.add(p.name+", p99 ms", 1000*latencies(waits).P99.Seconds())
		s.awaitIdle(ctx, sustainedQuiet, time.Hour)
		r.add(p.name+", CPU µs", 1e6*(s.cpuSeconds()-cpu)/keys)
		r.add(p.name+", bytes written for each", (written()-before)/keys/float64(o.value))
		r.add(p.name+", tables, MiB", tablesMiB(s.dir))
	}
	return r.addPeakMemory(&s.deployment)
}

// run writes so many keys, and returns the latency of each MSET in nanoseconds.
func (p writePhase) run(ctx context.Context, o options, address string, keys int) ([]uint32, error) {
	batch, began := max(1, sustainedBytes/o.value), time.Now()
	var next atomic.Int64
	waits, errs := make([][]uint32, loadClients), make([]error, loadClients)
	write := func(client int, conn *pipeline) error {
		w := newGenerator(uint64(began.UnixNano())+uint64(client), o.keys, o.value)
		for ctx.Err() == nil {
			first := int(next.Add(int64(batch))) - batch
			if first >= keys {
				break
			}
			p.addMSET(conn, w, first, min(batch, keys-first))
			if p.perSecond > 0 {
				due := float64(first*o.value) / p.perSecond * float64(time.Second)
				time.Sleep(time.Until(began.Add(time.Duration(due))))
			}
			sent := time.Now()
			if err := cmp.Or(conn.SetDeadline(sent.Add(time.Minute)), conn.flush()); err != nil {
				return err
			}
			waits[client] = append(waits[client], uint32(min(time.Since(sent), 4*time.Second)))
		}
		return ctx.Err()
	}
	var clients sync.WaitGroup
	for i := range loadClients {
		clients.Go(func() { errs[i] = withPipeline(address, func(c *pipeline) error { return write(i, c) }) })
	}
	clients.Wait()
	return slices.Concat(waits...), cmp.Or(errs...)
}

// addMSET adds the write of n keys, from a position in the phase.
func (p writePhase) addMSET(conn *pipeline, w *generator, first, n int) {
	conn.command("MSET", 2*n)
	for i := first; i < first+n; i++ {
		position := i
		if p.random {
			position = w.rng.IntN(w.keys)
		}
		w.setKey(keyNumber(position))
		w.setValue()
		conn.bytes(w.key).bytes(w.value)
	}
}
