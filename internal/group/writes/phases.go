package writes

import (
	"math"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"repld/internal/base/latency"
	"repld/internal/redis/backend"
	"repld/wal"
)

// A phase is a stage of the write path on the active. The phases are consecutive, so their totals
// show the bottleneck. The first and the last are measured once per batch of a connection, and the
// others once per frame, from its oldest record.
type phase int

const (
	phaseExecute phase = iota // from the arrival of the request until its record is appended
	phaseQueue                // waiting for the previous frame or the group-commit delay
	phaseEncode               // checksum and compression
	phaseSync                 // write and fsync of the local log
	// Until committed: 0 without sync standbys, short if they are equally fast.
	phaseReplicate
	phaseApply // until applied to the state
	phaseReply // until the reply is passed to the kernel
	phaseCount
)

var phaseNames = [phaseCount]string{"execute", "queue", "encode", "fsync", "replicate", "apply", "reply"}

// Phases holds the latency histograms and tracks the frames in flight.
type Phases struct {
	Sessions   backend.Latencies // the server fills them
	histograms [phaseCount]*latency.Histogram

	mu struct {
		sync.Mutex
		flight []frameTimestamps // in LSN order
	}
}

type frameTimestamps struct {
	last      wal.LSN
	durable   time.Time
	committed time.Time // zero until committed
}

// NewPhases returns empty histograms.
func NewPhases() *Phases {
	p := new(Phases)
	for i := phaseQueue; i < phaseReply; i++ {
		p.histograms[i] = new(latency.Histogram)
	}
	p.histograms[phaseExecute] = &p.Sessions.Execute
	p.histograms[phaseReply] = &p.Sessions.Reply
	return p
}

func (p *Phases) observe(i phase, d time.Duration) { p.histograms[i].Observe(d, 1) }

// ObserveFrame implements wal.WriterOptions.OnFrame.
func (p *Phases) ObserveFrame(f wal.FrameTimes) {
	p.observe(phaseQueue, f.Queued)
	p.observe(phaseEncode, f.Encoded)
	p.observe(phaseSync, f.Synced)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.flight = append(p.mu.flight, frameTimestamps{last: f.Last, durable: time.Now()})
}

// ObserveCommitted records that the log is committed up to lsn.
func (p *Phases) ObserveCommitted(lsn wal.LSN) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var now time.Time
	for i := range p.mu.flight {
		f := &p.mu.flight[i]
		if f.last > lsn {
			return
		}
		if f.committed.IsZero() {
			if now.IsZero() {
				now = time.Now()
			}
			f.committed = now
			p.observe(phaseReplicate, now.Sub(f.durable))
		}
	}
}

// ObserveApplied records that the log is applied up to lsn.
func (p *Phases) ObserveApplied(lsn wal.LSN) {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := 0
	for ; n < len(p.mu.flight) && p.mu.flight[n].last <= lsn; n++ {
		if at := p.mu.flight[n].committed; !at.IsZero() {
			p.observe(phaseApply, time.Since(at))
		}
	}
	p.mu.flight = append(p.mu.flight[:0], p.mu.flight[n:]...)
}

// DropInflight drops the frames of an epoch that has ended on this node, because they may never
// commit.
func (p *Phases) DropInflight() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.flight = nil
}

// Collect sends the histograms to out.
func (p *Phases) Collect(out chan<- prometheus.Metric) {
	phases := prometheus.NewDesc("repld_write_phase_seconds",
		"duration of each write phase on the active: execute and reply per batch of a connection, queue, encode, fsync, replicate and apply per frame",
		[]string{"phase"}, nil)
	for i, h := range p.histograms {
		out <- histogramMetric(phases, h, phaseNames[i])
	}
	out <- histogramMetric(prometheus.NewDesc("repld_read_duration_seconds",
		"time from the arrival of a client's read to its reply, without the wait of a blocking command",
		nil, nil), &p.Sessions.Read)
	out <- histogramMetric(prometheus.NewDesc("repld_write_duration_seconds",
		"time from the arrival of a client's write to its reply, without the wait of a blocking command",
		nil, nil), &p.Sessions.Write)
}

func histogramMetric(desc *prometheus.Desc, h *latency.Histogram, labels ...string) prometheus.Metric {
	counts := h.Buckets()
	cumulative := make(map[float64]uint64, latency.Bounded)
	var below uint64
	for i, n := range counts[:latency.Bounded] {
		below += uint64(n)
		// Doubling is exact, unlike Duration.Seconds, and the bounds are the values of a label.
		cumulative[math.Ldexp(latency.Bound(0).Seconds(), i)] = below
	}
	return prometheus.MustNewConstHistogram(desc, uint64(counts.Total()), h.Seconds(), cumulative, labels...)
}

// Commits returns the number of frames, and their total time from the queue until they are applied.
func (p *Phases) Commits() (count uint64, seconds float64) {
	for _, h := range p.histograms[phaseQueue:phaseReply] {
		count = max(count, uint64(h.Buckets().Total()))
		seconds += h.Seconds()
	}
	return count, seconds
}

// Stats returns the phase statistics that INFO shows.
func (p *Phases) Stats() []backend.PhaseLatency {
	out := make([]backend.PhaseLatency, 0, phaseCount)
	for i, h := range p.histograms {
		out = append(out, backend.PhaseLatency{
			Name: phaseNames[i], Buckets: h.Buckets(),
			Sum: time.Duration(h.Seconds() * float64(time.Second)),
		})
	}
	return out
}
