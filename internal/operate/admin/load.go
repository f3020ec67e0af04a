package admin

import (
	"time"

	"repld/internal/base/latency"
	"repld/internal/base/writelimit"
)

// NodeLoad describes how busy a data node is. Its counters begin when the node starts, and CONFIG
// RESETSTAT resets those of clients.
type NodeLoad struct {
	Commands  uint64 `json:"commands"`
	Errors    uint64 `json:"errors"` // commands that were answered with an error
	KeyHits   uint64 `json:"key_hits"`
	KeyMisses uint64 `json:"key_misses"`
	// DiskReads counts the commands that were restarted, because their data was in no cache.
	DiskReads uint64 `json:"disk_reads"`
	// Lookups in Pebble's block cache. The read cache in front of it does not count its hits.
	BlockHits   uint64 `json:"block_hits"`
	BlockMisses uint64 `json:"block_misses"`

	MemoryBytes uint64 `json:"memory_bytes"` // resident memory of the process; 0 if it is unknown
	// BacklogSeconds is how long the oldest pending work of any background job has waited.
	BacklogSeconds float64 `json:"backlog_seconds"`

	// RefusedWrites lists the limits that have refused or undone a write in the last 24 hours. They
	// are no alarms, and CONFIG RESETSTAT keeps them.
	RefusedWrites []writelimit.Refusals `json:"refused_writes,omitempty"`
	ClientLimit   ClientLimit           `json:"client_limit,omitzero"`
	// Agents counts the agents that are connected to this node, by their release.
	Agents map[string]int `json:"agents,omitempty"`

	// The requests of this node's clients by their duration. CONFIG RESETSTAT keeps them.
	ReadLatency  latency.Buckets `json:"read_latency,omitzero"`
	WriteLatency latency.Buckets `json:"write_latency,omitzero"`
}

// LoadPoint is the load of a group at one time.
type LoadPoint struct {
	Time time.Time `json:"time"`
	// Rates are the means since the previous point. They are nil if there is none, or if the active
	// does not report its load.
	Rates *LoadRates   `json:"rates,omitempty"`
	Nodes []NodeLevels `json:"nodes,omitempty"` // the data nodes that answered
}

// NodeLevels holds the values of a [LoadPoint] that belong to one node.
type NodeLevels struct {
	Node           string  `json:"node"`
	MemoryBytes    uint64  `json:"memory_bytes,omitempty"`
	Follows        bool    `json:"follows,omitempty"` // it replicates, and so knows LagRecords
	LagRecords     uint64  `json:"lag_records,omitempty"`
	BacklogSeconds float64 `json:"backlog_seconds,omitempty"`
	Archives       bool    `json:"archives,omitempty"`
	ArchiveSeconds float64 `json:"archive_seconds,omitempty"`
}

// LoadRates holds the growth per second of the counters in [NodeLoad] and [NodeStatus]. Fsyncs and
// latencies are those of all nodes, and the rest is that of the active.
type LoadRates struct {
	Commands      float64 `json:"commands,omitempty"`
	Errors        float64 `json:"errors,omitempty"`
	Records       float64 `json:"records,omitempty"` // committed
	KeyHits       float64 `json:"key_hits,omitempty"`
	KeyMisses     float64 `json:"key_misses,omitempty"`
	DiskReads     float64 `json:"disk_reads,omitempty"`
	BlockHits     float64 `json:"block_hits,omitempty"`
	BlockMisses   float64 `json:"block_misses,omitempty"`
	Commits       float64 `json:"commits,omitempty"`
	CommitSeconds float64 `json:"commit_seconds,omitempty"`
	Fsyncs        float64 `json:"fsyncs,omitempty"`
	FsyncSeconds  float64 `json:"fsync_seconds,omitempty"`

	ReadLatency  latency.Buckets `json:"read_latency,omitzero"`
	WriteLatency latency.Buckets `json:"write_latency,omitzero"`
}

func (r *LoadRates) fields() []*float64 {
	all := []*float64{
		&r.Commands, &r.Errors, &r.Records, &r.KeyHits, &r.KeyMisses, &r.DiskReads, &r.BlockHits, &r.BlockMisses,
		&r.Commits, &r.CommitSeconds, &r.Fsyncs, &r.FsyncSeconds,
	}
	for i := range r.ReadLatency {
		all = append(all, &r.ReadLatency[i], &r.WriteLatency[i])
	}
	return all
}

// Add adds the rates of another group.
func (r *LoadRates) Add(other LoadRates) { r.AddGrowth(LoadRates{}, other, time.Second) }

// AddGrowth adds the rates at which counters grew during a period. One that was reset adds nothing.
func (r *LoadRates) AddGrowth(before, after LoadRates, period time.Duration) {
	from, to := before.fields(), after.fields()
	for i, sum := range r.fields() {
		*sum += max(*to[i]-*from[i], 0) / period.Seconds()
	}
}
