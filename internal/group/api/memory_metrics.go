package api

import (
	"github.com/prometheus/client_golang/prometheus"

	"repld/internal/base/membudget"
)

// emitMemoryMetrics emits the memory budget. All groups of a process report the same one.
func emitMemoryMetrics(u membudget.Usage, out chan<- prometheus.Metric) {
	if u.Total == 0 {
		return
	}
	gauge := func(name, help string, v int64) {
		out <- prometheus.MustNewConstMetric(NewMetricDesc(name, help), prometheus.GaugeValue, float64(v))
	}
	count := func(name, help string, v uint64) {
		out <- prometheus.MustNewConstMetric(NewMetricDesc(name, help), prometheus.CounterValue, float64(v))
	}
	gauge("memory_budget_bytes", "memory budget of the process; see limits.memory", u.Total)
	gauge("memory_working_bytes", "what the reserve and the caches leave of the budget for the other parts", u.Working)
	gauge("memory_waiting_clients", "clients that wait for memory", int64(u.Waiting))
	count("memory_waits_total", "times that a client had to wait for memory", u.Waits)
	count("memory_refusals_total", "commands and connections that were refused for lack of memory", u.Refusals)
	count("memory_evicted_clients_total", "connections that were closed because they held the most memory", u.Evictions)
	parts := NewMetricDesc("memory_part_bytes", "memory that is charged to a part of the budget", "part")
	for _, s := range u.Shares() {
		out <- prometheus.MustNewConstMetric(parts, prometheus.GaugeValue, float64(s.Bytes), s.Name)
	}
}
