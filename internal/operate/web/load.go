package web

import (
	"math"
	"slices"
	"time"

	"repld/internal/base/latency"
	"repld/internal/operate/admin"
)

// sample is the load of one or more groups at some time before the status.
type sample struct {
	age   time.Duration
	rates *admin.LoadRates // nil if unknown
	nodes []admin.NodeLevels
}

// mergeLoad returns the total load of the groups, oldest first, at the times of the group with the
// most points. It goes by the age of a point, because the groups report by different clocks.
func mergeLoad(groups []admin.ClusterStatus) (samples []sample) {
	var densest admin.ClusterStatus
	for _, g := range groups {
		if len(g.Load) > len(densest.Load) {
			densest = g
		}
	}
	for _, at := range densest.Load {
		s, complete := sample{age: max(densest.Time.Sub(at.Time), 0), rates: new(admin.LoadRates)}, true
		for _, g := range groups {
			if len(g.Load) == 0 {
				continue
			}
			p := pointAt(g, s.age)
			s.nodes = append(s.nodes, p.Nodes...)
			s.rates.Add(admin.ValueOrZero(p.Rates))
			complete = complete && (p.Rates != nil || len(p.Nodes) == 0 && len(groups) > 1)
		}
		if !complete {
			s.rates = nil
		}
		samples = append(samples, s)
	}
	return samples
}

// pointAt returns the point whose period contains the given age, or the nearest one.
func pointAt(g admin.ClusterStatus, age time.Duration) admin.LoadPoint {
	i := slices.IndexFunc(g.Load, func(p admin.LoadPoint) bool { return g.Time.Sub(p.Time) <= age })
	if i < 0 {
		i = len(g.Load) - 1
	}
	return g.Load[i]
}

// measure returns a value of a sample, or NaN if the sample lacks it.
type measure func(sample) float64

func ofRates(value func(admin.LoadRates) float64) measure {
	return func(s sample) float64 {
		if s.rates == nil {
			return math.NaN()
		}
		return value(*s.rates)
	}
}

// highest returns the highest value of the nodes that have one.
func highest(value func(admin.NodeLevels) (v float64, ok bool)) measure {
	return func(s sample) float64 {
		top := math.NaN()
		for _, n := range s.nodes {
			if v, ok := value(n); ok && (math.IsNaN(top) || v > top) {
				top = v
			}
		}
		return top
	}
}

// ratio returns NaN if nothing was counted.
func ratio(part, whole float64) float64 {
	if whole == 0 {
		return math.NaN()
	}
	return part / whole
}

// p99 returns seconds, or NaN if nothing was counted.
func p99(b latency.Buckets) float64 {
	if b.Total() == 0 {
		return math.NaN()
	}
	return b.Quantile(0.99).Seconds()
}

// perNode returns a series for each node. A node has the same color in all charts.
func perNode(samples []sample, value func(admin.NodeLevels) (float64, bool)) (all []series) {
	var names []string
	for _, s := range samples {
		for _, n := range s.nodes {
			names = withName(names, n.Node)
		}
	}
	for i, name := range names {
		all = append(all, series{name, i, highest(func(n admin.NodeLevels) (float64, bool) {
			v, ok := value(n)
			return v, ok && n.Node == name
		})})
	}
	return all
}

// loadCharts returns the charts of the total load of the groups.
func loadCharts(groups ...admin.ClusterStatus) []Chart {
	type rates = admin.LoadRates
	samples := mergeLoad(groups)
	commands := ofRates(func(r rates) float64 { return r.Commands })
	write := ofRates(func(r rates) float64 { return p99(r.WriteLatency) })
	cached := ofRates(func(r rates) float64 { return max(1-ratio(r.DiskReads, r.Commands), 0) })
	memory := func(n admin.NodeLevels) (float64, bool) { return float64(n.MemoryBytes), n.MemoryBytes > 0 }
	lag := func(n admin.NodeLevels) (float64, bool) { return float64(n.LagRecords), n.Follows }
	jobs := highest(func(n admin.NodeLevels) (float64, bool) { return n.BacklogSeconds, true })
	return []Chart{
		chartSpec{"Commands", "per second", unitCount, commands, []series{
			{"all", 0, commands},
			{"writes", 1, ofRates(func(r rates) float64 { return r.Records })},
			{"errors", 3, ofRates(func(r rates) float64 { return r.Errors })},
		}}.draw(samples),
		chartSpec{"Latency", "p99 of writes", unitLatency, write, []series{
			{"writes p99", 0, write},
			{"reads p99", 1, ofRates(func(r rates) float64 { return p99(r.ReadLatency) })},
			{"commit mean", 2, ofRates(func(r rates) float64 { return ratio(r.CommitSeconds, r.Commits) })},
			{"fsync mean", 3, ofRates(func(r rates) float64 { return ratio(r.FsyncSeconds, r.Fsyncs) })},
		}}.draw(samples),
		chartSpec{"Cache hit rate", "without the disk", unitShare, cached, []series{
			{"all", 0, cached},
			{"blocks", 1, ofRates(func(r rates) float64 { return ratio(r.BlockHits, r.BlockHits+r.BlockMisses) })},
			{"keys", 2, ofRates(func(r rates) float64 { return ratio(r.KeyHits, r.KeyHits+r.KeyMisses) })},
		}}.draw(samples),
		chartSpec{"Memory", "largest node", unitBytes, highest(memory), perNode(samples, memory)}.draw(samples),
		chartSpec{"Replication lag", "records", unitCount, highest(lag), perNode(samples, lag)}.draw(samples),
		// The archive is not in the headline, because it normally waits for its interval.
		chartSpec{"Background backlog", "expiry and cleanup", unitAge, jobs, []series{
			{"expiry and cleanup", 0, jobs},
			{"not yet archived", 1, highest(func(n admin.NodeLevels) (float64, bool) { return n.ArchiveSeconds, n.Archives })},
		}}.draw(samples),
	}
}
