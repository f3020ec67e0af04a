package group

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"repld/internal/group/background"
	"repld/internal/group/diskspace"
	"repld/internal/group/eviction"
	"repld/internal/group/writes"
)

func (g *Group) newScheduler() *background.Scheduler {
	return background.New(background.Options{
		Jobs: slices.Concat(g.evictor.Jobs(), g.expirer.Jobs(), []background.Job{g.converter.Job(), diskspace.CompactionJob(g.State)}),
		Seq:  g.Seq, Active: g.Active, Wake: g.Seq.NearlyFull(), Woken: eviction.JobName,
		Activity: g.o.activity, Alarms: g.Alarms, Logger: g.logger,
	})
}

func emitBackgroundMetrics(jobs *background.Scheduler, seq *writes.Sequencer, out chan<- prometheus.Metric) {
	// The label is not called job, because Prometheus sets that one itself.
	backlog := NewMetricDesc("background_backlog_seconds", "how long the oldest pending work of a background job has waited; 0 on a standby", "task")
	for name, age := range jobs.Backlogs() {
		out <- prometheus.MustNewConstMetric(backlog, prometheus.GaugeValue, age.Seconds(), name)
	}
	delay := NewMetricDesc("background_write_delay_seconds", "how long each write waits so that a background job can catch up")
	out <- prometheus.MustNewConstMetric(delay, prometheus.GaugeValue, seq.ClientDelay().Seconds())
}
