package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"
)

// rateResult holds the samples of one system at one arrival rate.
type rateResult struct {
	System  string   `json:"system"`
	Rate    float64  `json:"offered_per_second"`
	Clients int      `json:"clients"`
	Samples []sample `json:"samples"` // PerSecond is the accepted rate
}

// curves measures each system at each arrival rate. Systems alternate, and each is started once per
// round.
func (r *results) curves(ctx context.Context, o options) error {
	all, left, err := systems(o)
	if err != nil {
		return err
	}
	r.LeftOut = left
	all = slices.DeleteFunc(all, func(s system) bool {
		if !s.pipelines {
			r.LeftOut = append(r.LeftOut, s.name+": the open loop speaks the Redis protocol only")
		}
		return !s.pipelines
	})
	for round := range o.rounds {
		for _, s := range all {
			fmt.Fprintf(os.Stderr, "round %d of %d: %s\n", round+1, o.rounds, s.name)
			if err := r.curve(ctx, o, s); err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
		}
	}
	return nil
}

func (r *results) curve(ctx context.Context, o options, s system) error {
	run, stop, err := startAndWarm(ctx, o, s)
	if err != nil {
		return err
	}
	defer stop()
	if o.aged = o.aged && run.metricsURL != ""; o.aged {
		if err := run.ageArchive(ctx); err != nil {
			return fmt.Errorf("age the archive: %w", err)
		}
	}
	conns := o.clients[len(o.clients)-1]
	for _, rate := range o.rates {
		m := rateMeter{run: run, o: o, rate: rate, conns: conns}
		if err := m.measure(ctx); err != nil {
			return errors.Join(err, run.exitErrors())
		}
		x := microseconds(m.latencies)
		x.PerSecond = float64(len(m.latencies)) / m.took.Seconds()
		x.Cost = m.cost
		r.addRateSample(s.name, rate, conns, x)
		fmt.Fprintf(os.Stderr, "  offered %.0f/s: %.0f/s  p50 %v p99 %v p99.9 %v\n", rate, x.PerSecond, x.P50, x.P99, x.P999)
	}
	return r.recordMemory(s.name, run)
}

// rateMeter collects the results of one system at one rate.
type rateMeter struct {
	run   *deployment
	o     options
	rate  float64
	conns int

	latencies []uint32
	took      time.Duration
	cost      *cost // of the last period
}

// measure sends the load. With -aged, it does so in one period around each of [segmentMarks].
func (m *rateMeter) measure(ctx context.Context) error {
	if !m.o.aged {
		return m.send(ctx, m.o.seconds)
	}
	seconds := m.o.seconds / float64(len(segmentMarks))
	// Half of a value compresses, so the log passes the mark in the first half of the period.
	margin := int64(m.rate*seconds/2) * int64(m.o.value/2)
	for _, offset := range segmentMarks {
		mark, err := m.run.advanceLog(ctx, offset, margin)
		if err != nil {
			return fmt.Errorf("advance the log: %w", err)
		}
		if err := m.send(ctx, seconds); err != nil {
			return err
		}
		if err := m.run.checkLogPassed(ctx, mark); err != nil {
			return err
		}
	}
	return nil
}

func (m *rateMeter) send(ctx context.Context, seconds float64) error {
	length := time.Duration(seconds * float64(time.Second))
	l := openLoad{
		conns: m.conns, phases: []phase{{m.rate, length}}, maxInFlight: 1 << 14,
		keys: max(1, m.o.keys/m.conns), value: m.o.value,
	}
	before := usageOf(m.run, m.o.dir)
	flows, err := l.run(ctx, m.run)
	if err != nil {
		return err
	}
	for _, f := range flows {
		for code, n := range f.refused {
			return fmt.Errorf("%d of %.0f requests a second were refused with %s", n, m.rate, code)
		}
	}
	got, took := latenciesBetween(flows, 0, length), totalDuration(flows, length)
	if len(got) == 0 {
		return errors.New("nothing was answered")
	}
	m.latencies = append(m.latencies, got...)
	m.took += took
	m.cost = usageOf(m.run, m.o.dir).since(before, len(got), took)
	return nil
}

// microseconds is like latencies, for input in microseconds. The open loop uses that unit because
// its latencies can be long.
func microseconds(us []uint32) sample {
	s := latencies(us)
	s.P50, s.P99, s.P999 = s.P50*1000, s.P99*1000, s.P999*1000
	return s
}

func (r *results) addRateSample(system string, rate float64, clients int, s sample) {
	for i := range r.Open {
		if o := &r.Open[i]; o.System == system && o.Rate == rate && o.Clients == clients {
			o.Samples = append(o.Samples, s)
			return
		}
	}
	r.Open = append(r.Open, rateResult{system, rate, clients, []sample{s}})
}

func (o rateResult) line() *series { return &series{System: o.System, Samples: o.Samples} }

func (r *results) printOpen(w io.Writer, markdown bool) {
	if len(r.Open) == 0 {
		return
	}
	title(w, markdown, "open loop: durable SET arriving at a rate, %d connections; latency from the moment a request was due", r.Open[0].Clients)
	t := &table{head: []string{"system", "offered/s", "answered/s", "p50 ms", "p99 ms", "p99.9 ms", "servers' CPU µs/op"}}
	for _, o := range r.Open {
		l := o.line()
		t.add(o.System, formatNumber(o.Rate), formatNumber(l.perSecond()), ms(l.median(func(s sample) float64 { return float64(s.P50) })), ms(l.median(func(s sample) float64 { return float64(s.P99) })),
			ms(l.median(func(s sample) float64 { return float64(s.P999) })), formatOptional(l.costs(func(c *cost) float64 { return c.PerOp })))
	}
	t.print(w, markdown)
}
