package admin

import (
	"time"

	"repld/wal"
)

// DrillRequest asks Node (empty: a standby) to promote a fork of itself in a sandbox.
type DrillRequest struct {
	Node string `json:"node,omitempty"`
}

// DrillResult holds the measurements of a drill. Durations are in seconds.
type DrillResult struct {
	Node          string       `json:"node"`
	At            time.Time    `json:"at"` // when it began
	Scheduled     bool         `json:"scheduled,omitempty"`
	OK            bool         `json:"ok"`
	Missed        []string     `json:"missed,omitempty"` // descriptions of the missed objectives
	Error         string       `json:"error,omitempty"`  // why the drill did not complete
	Unknown       []string     `json:"unknown,omitempty"`
	Position      wal.Position `json:"position"` // position of the forked state
	End           wal.Position `json:"end"`      // end of the forked log
	Epoch         wal.Epoch    `json:"epoch"`    // the fork's epoch, unknown to the cluster
	Keys          int64        `json:"keys"`
	Records       uint64       `json:"records"` // records replayed
	ForkSeconds   float64      `json:"fork_seconds"`
	OpenSeconds   float64      `json:"open_seconds"`
	ReplaySeconds float64      `json:"replay_seconds"`
	// Records per second; 0 if there was nothing to replay.
	ReplayRate float64 `json:"replay_rate"`
	// From opening the fork's files to the first answered SET and GET.
	ServeSeconds float64 `json:"serve_seconds"`
	// Configured failure detection time; 0 in manual mode, where the operator's reaction time is
	// not counted.
	DetectSeconds float64 `json:"detect_seconds"`
	RTO           float64 `json:"rto"` // DetectSeconds + ServeSeconds
	// Age of the committed data that was not yet durable on this node.
	RPO          float64 `json:"rpo"`
	RPORecords   uint64  `json:"rpo_records"`
	ObjectiveRTO float64 `json:"objective_rto"` // 0: none
	ObjectiveRPO float64 `json:"objective_rpo"` // negative: none
	Probe        string  `json:"probe"`
	Took         float64 `json:"took"`
}

// ReceiptRequest asks whether a receipt (EPOCH/LSN/HASH) is part of the cluster's history.
type ReceiptRequest struct {
	Receipt string `json:"receipt"`
}

// ReceiptVerdict is one node's verdict: in, not-in or unknown.
type ReceiptVerdict struct {
	Node    string `json:"node"`
	Verdict string `json:"verdict"`
	Why     string `json:"why"`
}

// ReceiptResult holds the verdicts of all nodes.
type ReceiptResult struct {
	Receipt string           `json:"receipt"`
	Nodes   []ReceiptVerdict `json:"nodes"`
}
