package api

import (
	"github.com/prometheus/client_golang/prometheus"

	"repld/failover"
	"repld/internal/group/background"
	"repld/internal/group/clocks"
	"repld/internal/group/repair"
	"repld/internal/group/writes"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
)

// Collector is the Prometheus collector of a data node. Metrics use base units, and roles are 0/1
// gauges as in Patroni. All fields are required.
type Collector struct {
	Status *Reporter
	// Forecast returns the failover forecast of the last status request, or nil.
	Forecast func() *failover.TakeoverForecast
	Scrub    *repair.Scrubber
	Repairs  *repair.Counter
	Clocks   *clocks.SkewMonitor
	Events   *events.Log
	Jobs     *background.Scheduler
	Seq      *writes.Sequencer
}

// NewMetricDesc returns the descriptor of a group metric. A metric with a standby label has one
// series per standby.
func NewMetricDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("repld_"+name, help, labels, nil)
}

// Describe implements [prometheus.Collector]. The set of metrics depends on the role, so this is an
// unchecked collector.
func (m Collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements [prometheus.Collector].
func (m Collector) Collect(out chan<- prometheus.Metric) {
	s := m.Status.NodeStatus()
	gauge := func(name, help string, v float64, labels ...string) {
		names := []string{"standby"}[:len(labels)]
		out <- prometheus.MustNewConstMetric(NewMetricDesc(name, help, names...), prometheus.GaugeValue, v, labels...)
	}
	count := func(name, help string, v float64) {
		out <- prometheus.MustNewConstMetric(NewMetricDesc(name, help), prometheus.CounterValue, v)
	}
	flag := func(b bool) float64 {
		if b {
			return 1
		}
		return 0
	}
	for _, role := range []string{admin.RoleActive, admin.RoleStandby, admin.RoleCandidate, admin.RoleFenced} {
		out <- prometheus.MustNewConstMetric(NewMetricDesc("role", "1 for the node's role, 0 for the others", "role"),
			prometheus.GaugeValue, flag(s.Role == role), role)
	}
	if s.ShipSource != "" {
		gauge("log_shipping", "1 on a log-shipping standby, whose cluster needs no active; absent elsewhere", 1)
	}
	gauge("voter", "1 while this node's log counts in promotions", flag(s.Voter))
	gauge("epoch", "highest epoch that this node has accepted", float64(s.Epoch))
	gauge("durable_lsn", "last LSN that is fsynced in this node's log", float64(s.Durable.LSN))
	gauge("committed_lsn", "last LSN known to be committed", float64(s.Committed))
	gauge("applied_lsn", "last LSN applied to this node's state", float64(s.Applied.LSN))
	gauge("lag_records", "records of the active that are not durable here", float64(s.Lag.Records))
	gauge("lag_seconds", "age of the newest durable record while records are missing", s.Lag.Seconds)
	gauge("apply_lag_records", "records that are durable here and not applied", float64(s.Lag.ApplyRecords))
	gauge("apply_lag_seconds", "age of the oldest record that is not applied", s.Lag.ApplySeconds)
	gauge("sync_k", "standby acknowledgements required for a commit", float64(s.Sync.K))
	if o := m.Forecast(); o != nil && o.Meant && m.Status.Self.Active() {
		gauge("would_take_over", "on the active: 1 while a standby would take over automatically if the active "+
			"failed now; absent with manual failover", flag(!o.Stuck()))
	}
	gauge("degraded", "1 while the sync set is smaller than configured", flag(s.Degraded != ""))
	if l := s.StandbyLease; l.State != "" {
		gauge("standby_lease", "1 while this standby holds a lease for local reads",
			flag(l.State == admin.StandbyLeaseValid))
		count("standby_local_reads_total", "reads that this node has answered under a standby lease",
			float64(l.LocalReads))
		count("standby_forwarded_reads_total", "reads that this node has forwarded to the active",
			float64(l.ForwardedReads))
	}
	scrub := m.Scrub.Status()
	count("scrub_rounds_total", "completed scrubs of the log and state", float64(scrub.Rounds))
	count("scrub_found_total", "damaged regions found by the scrub", float64(scrub.Found))
	count("scrub_repaired_total", "damaged regions that the scrub repaired from a peer", float64(scrub.Repaired))
	gauge("scrub_bytes", "bytes read by the current or last scrub", float64(scrub.Bytes))
	if !scrub.Finished.IsZero() {
		gauge("scrub_finished_timestamp_seconds", "when the last scrub ended", float64(scrub.Finished.Unix()))
	}
	emitVerifyMetrics(s.Verified, func(name, help string, v float64) { gauge(name, help, v) })
	emitDrillMetrics(s.Drill, func(name, help string, v float64) { gauge(name, help, v) })
	count("log_repairs_total", "damaged log regions repaired at startup or by the scrub", float64(m.Repairs.Count()))
	apart, _ := m.Clocks.MaxSkew(s.Node)
	gauge("clock_difference_seconds",
		"largest wall clock offset of another node from this node; negative if the other clock is behind", apart.Seconds())
	gauge("diverged", "quarantined log ranges that may contain acknowledged writes", float64(s.Diverged))
	gauge("log_bytes", "size of the log on disk", float64(s.LogBytes))
	gauge("state_bytes", "size of the state on disk", float64(s.StateBytes))
	gauge("keys", "keys in the state", float64(s.Keys))
	emitMemoryMetrics(s.Memory, out)
	emitSizeLimitMetrics(s.SizeLimit, out)
	emitBackgroundMetrics(m.Jobs, m.Seq, out)
	if st, err := m.Status.Store.State.Acquire(); err == nil {
		engine := st.Metrics()
		m.Status.Store.State.Release()
		count("disk_restarts_total", "restarts of a command or internal write because it needed data from the disk", float64(engine.Misses))
		count("blocking_writes_total", "writes that could not be restarted again and were allowed to read the disk "+
			"under the sequencer lock", float64(engine.BlockingRecords))
		count("block_cache_hits_total", "lookups that found their block in Pebble's cache", float64(engine.CacheHits))
		count("block_cache_misses_total", "lookups that read their block from a file", float64(engine.CacheMisses))
		count("state_skipped_rows_total", "deleted or overwritten rows that scans have stepped over", float64(engine.SkippedRows))
		gauge("state_l0_sublevels", "flushed memtables that await a compaction; an uncached scan searches each",
			float64(engine.L0Sublevels))
	}
	TokenMetrics(s.Token, func(name, help string, v float64) { gauge(name, help, v) })
	if a := s.Archive; a != nil {
		gauge("archived_lsn", "last LSN in the archive, as far as this node knows", float64(a.Archived.LSN))
		gauge("archive_lag_records", "committed records that are not archived, on the node that archives", float64(a.LagRecords))
		gauge("archive_lag_seconds", "age of the oldest committed record that is not archived", a.LagSeconds)
		gauge("archive_failed", "1 while the archive cannot be written", flag(a.Error != ""))
		gauge("backup_timestamp_seconds", "when the newest backup known to this node was taken; 0 if there is none",
			float64(max(a.Backup.Created.Unix(), 0)))
	}
	gauge("held", "1 while log replay is paused by replctl hold", flag(s.Hold != nil))
	if c := s.Checkpoints; c != nil {
		gauge("checkpoints", "checkpoints that this node keeps", float64(c.Count))
		gauge("checkpoint_lsn", "position of the newest checkpoint", float64(c.Newest.LSN))
		gauge("checkpoint_extra_bytes", "disk space used by checkpoints in addition to the state", float64(c.Extra))
	}
	for _, p := range s.Standbys {
		gauge("standby_durable_lsn", "last LSN durable on a standby", float64(p.Durable), p.Node)
		gauge("standby_lag_seconds", "age of the oldest record that a standby has not acknowledged",
			p.Seconds, p.Node)
		gauge("standby_in_sync", "1 while a standby's acks count", flag(p.InSync), p.Node)
	}
	l := m.Status.Store.Log.Stats()
	count("log_frames_total", "frames written to the log", float64(l.Frames))
	count("log_records_total", "records written to the log", float64(l.Records))
	count("log_written_bytes_total", "bytes written to the log", float64(l.Bytes))
	count("log_syncs_total", "fsyncs of the log", float64(l.Syncs))
	count("log_sync_seconds_total", "time spent in fsyncs of the log", l.SyncTime.Seconds())
	m.Status.Phases.Collect(out)
}

// emitVerifyMetrics emits the metrics of the last consistency check.
func emitVerifyMetrics(v *admin.Verification, gauge func(name, help string, v float64)) {
	if v == nil {
		return
	}
	equal := 0.0
	if v.OK {
		equal = 1
	}
	gauge("verified_equal", "1 when the last comparison found all copies equal", equal)
	gauge("verified_differ", "copies that the last comparison found to differ", float64(len(v.Mismatched)))
	gauge("verified_lsn", "position of the last comparison", float64(v.Mark.LSN))
	gauge("verified_timestamp_seconds", "when the last comparison ended", float64(v.At.Unix()))
	gauge("verified_duration_seconds", "how long the last comparison took", v.Took)
}

// emitDrillMetrics emits the metrics of the last drill.
func emitDrillMetrics(r *admin.DrillResult, gauge func(name, help string, v float64)) {
	if r == nil {
		return
	}
	ok := 0.0
	if r.OK {
		ok = 1
	}
	gauge("drill_ok", "1 when the last drill met its objectives", ok)
	gauge("drill_rto_seconds", "recovery time measured by the last drill, including failure detection", r.RTO)
	gauge("drill_rpo_seconds", "period of writes that was missing in the last drill", r.RPO)
	gauge("drill_timestamp_seconds", "when the last drill began", float64(r.At.Unix()))
}

func emitSizeLimitMetrics(s *admin.SizeLimitStatus, out chan<- prometheus.Metric) {
	if s == nil {
		return
	}
	emit := func(name, help string, kind prometheus.ValueType, v float64) {
		out <- prometheus.MustNewConstMetric(NewMetricDesc(name, help), kind, v)
	}
	emit("size_limit_bytes", "the value of limits.size that is in force", prometheus.GaugeValue, float64(s.Limit))
	emit("size_used_bytes", "size of the data as limits.size counts it", prometheus.GaugeValue, float64(s.Used))
	emit("evicted_keys_total", "keys that this node has evicted", prometheus.CounterValue, float64(s.Evicted))
}

func emitBackgroundMetrics(jobs *background.Scheduler, seq *writes.Sequencer, out chan<- prometheus.Metric) {
	// The label is not called job, because Prometheus sets that one itself.
	backlog := NewMetricDesc("background_backlog_seconds",
		"how long the oldest pending work of a background job has waited; 0 on a standby", "task")
	for name, age := range jobs.Backlogs() {
		out <- prometheus.MustNewConstMetric(backlog, prometheus.GaugeValue, age.Seconds(), name)
	}
	delay := NewMetricDesc("background_write_delay_seconds", "how long each write waits so that a background job can catch up")
	out <- prometheus.MustNewConstMetric(delay, prometheus.GaugeValue, seq.ClientDelay().Seconds())
}

// TokenMetrics emits the metrics of the token's Raft log.
func TokenMetrics(t *admin.TokenVoter, gauge func(name, help string, v float64)) {
	if t == nil {
		return
	}
	led := 0.0
	if t.Leader != "" {
		led = 1
	}
	gauge("token_voters", "voters in the token's Raft log", float64(len(t.Voters)))
	gauge("token_leader_known", "1 while this node knows the leader of the token's Raft log", led)
	gauge("token_revision", "revision of the token on this node", float64(t.Rev))
}
