package writes

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"repld/internal/redis/backend"
	"repld/wal"
)

// A phase is a stage of the write path on the active. The phases are consecutive, so their totals
// show the bottleneck. All but the last are measured once per frame, from its oldest record.
type phase int

const (
	phaseQueue  phase = iota // waiting for the previous frame or the group-commit delay
	phaseEncode              // checksum and compression
	phaseSync                // write and fsync of the local log
	// Until committed: 0 without sync standbys, short if they are equally fast.
	phaseReplicate
	phaseApply // until applied to the state
	// Until the reply is passed to the kernel; once per batch of a connection.
	phaseReply
	phaseCount
)

var phaseNames = [phaseCount]string{"queue", "encode", "fsync", "replicate", "apply", "reply"}

// Phases holds the latency histograms and tracks the frames in flight.
type Phases struct {
	histograms [phaseCount]prometheus.Histogram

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

func NewPhases() *Phases {
	p := new(Phases)
	for i := range p.histograms {
		p.histograms[i] = prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "repld_write_phase_seconds", Help: "duration of each write phase on the active: queue, encode, fsync, replicate and apply per frame, reply per batch of a connection",
			// To 5 s.
			ConstLabels: prometheus.Labels{"phase": phaseNames[i]}, Buckets: prometheus.ExponentialBuckets(10e-6, 2, 20),
		})
	}
	return p
}

func (p *Phases) observe(i phase, d time.Duration) { p.histograms[i].Observe(max(d, 0).Seconds()) }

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

// ObserveReply implements server.Options.OnReply.
func (p *Phases) ObserveReply(d time.Duration) { p.observe(phaseReply, d) }

// Collect sends the histograms to out.
func (p *Phases) Collect(out chan<- prometheus.Metric) {
	for _, h := range p.histograms {
		out <- h
	}
}

// Stats returns the phase statistics that INFO shows.
func (p *Phases) Stats() []backend.PhaseLatency {
	out := make([]backend.PhaseLatency, 0, phaseCount)
	for i, h := range p.histograms {
		var m dto.Metric
		if h.Write(&m) != nil {
			continue // cannot happen for a histogram without labels
		}
		s := backend.PhaseLatency{Name: phaseNames[i], Count: m.Histogram.GetSampleCount(), Sum: time.Duration(m.Histogram.GetSampleSum() * float64(time.Second))}
		s.P50, s.P99 = quantile(m.Histogram, 0.50), quantile(m.Histogram, 0.99)
		out = append(out, s)
	}
	return out
}

// quantile interpolates within the bucket, as Prometheus' histogram_quantile does; 0 while nothing
// was observed.
func quantile(h *dto.Histogram, q float64) time.Duration {
	if h.GetSampleCount() == 0 {
		return 0
	}
	want, below, from := q*float64(h.GetSampleCount()), 0.0, 0.0
	for _, b := range h.Bucket {
		count, to := float64(b.GetCumulativeCount()), b.GetUpperBound()
		if count >= want && count > below {
			return time.Duration((from + (to-from)*(want-below)/(count-below)) * float64(time.Second))
		}
		below, from = count, to
	}
	return time.Duration(from * float64(time.Second))
}
