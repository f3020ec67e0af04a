package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"repld/test/support/clientfleet"
	"repld/test/support/cluster/harness"
)

const (
	fewWorkers = 10
	// usedBytes is the size of the request and of the reply that make a connection a used one. It
	// fills a TLS record.
	usedBytes = 16 << 10
)

// measureBurst opens all connections to the active at once, without a second attempt. The first
// round also measures their memory, because later ones reuse it.
func (s *fleetSystem) measureBurst(ctx context.Context, o fleetOptions, active, round int) error {
	ctx, closeAll := context.WithTimeout(ctx, harness.RecoveryLimit+o.idle)
	defer closeAll()
	residentKiB := func() float64 { return float64(procField(s.pid(active), "status", "VmRSS:")) }
	before := residentKiB()
	route := s.Routes(active)[0]
	conns := make([]*clientfleet.Conn, o.size)
	errs := make([]error, o.size)
	s.takeUsage()
	began := time.Now()
	var dialing sync.WaitGroup
	for i := range conns {
		dialing.Go(func() { conns[i], errs[i] = route.Dial(ctx, 0) })
	}
	dialing.Wait()
	s.recordPhase("TLS burst", began)
	conns = slices.DeleteFunc(conns, func(c *clientfleet.Conn) bool { return c == nil })
	var stats clientfleet.Stats
	for _, err := range errs {
		stats.Count(err)
	}
	s.recordErrors(stats)
	if round > 0 || len(conns) == 0 {
		return nil
	}
	value := strings.Repeat("x", usedBytes)
	for _, c := range conns {
		if _, err := c.Do("ECHO", value); err != nil {
			return err
		}
	}
	select {
	case <-time.After(o.idle):
	case <-ctx.Done():
	}
	grown := residentKiB() - before
	for _, c := range conns {
		if _, err := c.Do("PING"); err != nil {
			return fmt.Errorf("an idle connection was closed: %w", err)
		}
	}
	s.record("used, idle TLS connection: memory, KiB", grown/float64(len(conns)))
	return nil
}

// measureEvents lets clients of all kinds connect at once, and then meet each event.
func (s *fleetSystem) measureEvents(ctx context.Context, size, active int) error {
	s.takeUsage()
	began := time.Now()
	fleet, err := clientfleet.Start(ctx, clientfleet.Mix(size, s.Routes(active)))
	if err != nil {
		return err
	}
	defer fleet.Stop()
	if err := fleet.AwaitServed(ctx); err != nil {
		return err
	}
	s.recordPhase("mixed burst", began)
	s.recordErrors(fleet.TakeStats())
	for _, event := range clientfleet.Events() {
		if active, err = s.measureEvent(ctx, fleet, event, active); err != nil {
			return fmt.Errorf("%s: %w", event.Name, err)
		}
	}
	return s.verify(ctx, fleet)
}

func (s *fleetSystem) measureEvent(ctx context.Context, fleet *clientfleet.Fleet, e clientfleet.Event, active int) (int, error) {
	s.takeUsage()
	fleet.TakeStats()
	began := time.Now()
	if err := e.Cause(ctx, s, active); err != nil {
		return 0, err
	}
	if err := fleet.AwaitServed(ctx); err != nil {
		return 0, err
	}
	s.recordPhase(e.Name, began)
	s.record(e.Name+": longest pause of writes, s", fleet.TakeStats().Pause.Seconds())
	return e.Recover(ctx, s, active)
}

// measureWorkers kills the active while workers wait on the standby's socket. It records the
// longest pause of one writer there, until all workers wait on the new active.
func (s *fleetSystem) measureWorkers(ctx context.Context, repld clientfleet.Repld, workers, active int) error {
	route := repld.StandbySocket(active)
	clients := slices.Repeat([]clientfleet.Client{{Kind: clientfleet.Worker, Route: route}}, workers)
	fleet, err := clientfleet.Start(ctx, append(clients, clientfleet.Client{Kind: clientfleet.Writer, Route: route}))
	if err != nil {
		return err
	}
	defer fleet.Stop()
	if err := awaitBlocked(ctx, repld.Cluster, fleet, workers); err != nil {
		return err
	}
	fleet.TakeStats()
	kill := clientfleet.Kill()
	if err := kill.Cause(ctx, s, active); err != nil {
		return err
	}
	if err := awaitBlocked(ctx, repld.Cluster, fleet, workers); err != nil {
		return err
	}
	s.recordWorkers(workers, fleet.TakeStats().Pause)
	if err := fleet.AwaitServed(ctx); err != nil {
		return err
	}
	if err := s.verify(ctx, fleet); err != nil {
		return err
	}
	_, err = kill.Recover(ctx, s, active)
	return err
}

// awaitBlocked waits until the active has that many blocked clients, and then for a write.
func awaitBlocked(ctx context.Context, c *harness.Cluster, fleet *clientfleet.Fleet, workers int) error {
	operator, err := c.Operator()
	if err != nil {
		return err
	}
	err = harness.UntilSlowly(ctx, harness.RecoveryLimit, func() error {
		active, _, err := harness.FindActive(ctx, 0, c.Running())
		if err != nil {
			return err
		}
		conn, err := clientfleet.Route{Addrs: []string{active.Socket}, User: operator}.Dial(ctx, 0)
		if err != nil {
			return err
		}
		defer conn.Close()
		info, err := conn.Do("INFO", "clients")
		if err == nil && !strings.Contains(info[0], fmt.Sprintf("\nblocked_clients:%d\r", workers)) {
			return fmt.Errorf("%d workers should be blocked: %q", workers, info)
		}
		return err
	})
	if err != nil {
		return err
	}
	return fleet.AwaitWrite(ctx)
}

func (s *fleetSystem) recordPhase(name string, began time.Time) {
	s.record(name+": time until all are served, s", time.Since(began).Seconds())
	cpuSeconds, peak := s.takeUsage()
	s.record(name+": processor time of all servers, s", cpuSeconds)
	s.record(name+": peak memory of a server, MiB", float64(peak)/(1<<20))
}

func (s *fleetSystem) recordErrors(burst clientfleet.Stats) {
	s.resets += burst.Resets
	s.refusals += burst.Refusals
	if burst.FirstError != nil {
		fmt.Fprintf(os.Stderr, "%d resets and %d refusals, first: %v\n", burst.Resets, burst.Refusals, burst.FirstError)
	}
}

func (s *fleetSystem) verify(ctx context.Context, fleet *clientfleet.Fleet) error {
	w, err := fleet.Verify(ctx)
	s.writes.Acked += w.Acked
	s.writes.Lost += w.Lost
	s.writes.Duplicated += w.Duplicated
	return err
}
