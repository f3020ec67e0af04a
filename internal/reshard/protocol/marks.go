package protocol

import (
	"repld/internal/kv"
	"repld/wal"
)

// Names of the replicated settings.
const (
	SourceSetting      = "reshard-out"
	TargetSetting      = "reshard-in"
	CoordinatorSetting = "reshard"
)

// Phase is the state of a source, a target or the coordinator.
type Phase string

// The phases; see package reshard.
const (
	Attached Phase = "attached"
	Sealed   Phase = "sealed"
	Moved    Phase = "moved"
	Retired  Phase = "retired"
	Ended    Phase = "ended"
	Released Phase = "released"
	Copying  Phase = "copying"
	Cutting  Phase = "cutting"
	Open     Phase = "open"
	Unsure   Phase = "unsure"
	Aborting Phase = "aborting"
	Aborted  Phase = "aborted"
	Done     Phase = "done"
)

// Attempt numbers the tries to cut over within one reshard, from 1.
type Attempt uint64

// Round numbers the comparisons of the contents within one reshard, from 1.
type Round uint64

// Origin tells whether a history may have lost records since a mark was written.
type Origin struct {
	History string    `json:"history"`
	Epoch   wal.Epoch `json:"epoch"`
}

// SourceMark is the value of [SourceSetting].
type SourceMark struct {
	ID       string   `json:"id"`
	Phase    Phase    `json:"phase"`
	Attempt  Attempt  `json:"attempt,omitempty"`
	Closed   Attempt  `json:"closed,omitempty"`
	Origin   Origin   `json:"origin"`
	Doubt    bool     `json:"doubt,omitempty"`
	Reopened bool     `json:"reopened,omitempty"`
	To       Cluster  `json:"to,omitzero"` // see [Plan.Destination]
	Ended    []string `json:"ended,omitempty"`
}

// TargetMark is the value of [TargetSetting]. The plan and each [Progress] are settings of their
// own, TargetSetting+"/plan" and TargetSetting+"/from/"+group, so that a page rewrites little.
// kv.PartialCopySetting exists exactly while the phase is Copying or Ended.
type TargetMark struct {
	ID         string   `json:"id"`
	Phase      Phase    `json:"phase"`
	Fenced     bool     `json:"fenced,omitempty"`
	Attempt    Attempt  `json:"attempt,omitempty"` // that has opened it
	Closed     Attempt  `json:"closed,omitempty"`
	Generation uint64   `json:"generation,omitempty"`
	Clearing   bool     `json:"clearing,omitempty"`
	Restarted  string   `json:"restarted,omitempty"` // the last reason
	Ended      []string `json:"ended,omitempty"`
}

// Progress is what a target has of one source.
type Progress struct {
	Cursor  kv.CopyCursor `json:"cursor,omitzero"` // contains keys, so replies leave it out
	Bytes   int64         `json:"bytes"`
	Checked Round         `json:"checked,omitempty"` // round
	Sealed  Attempt       `json:"sealed,omitempty"`  // attempt
}

// CoordinatorMark is the value of [CoordinatorSetting].
type CoordinatorMark struct {
	ID      string  `json:"id"`
	Phase   Phase   `json:"phase"`
	Attempt Attempt `json:"attempt,omitempty"` // closed if the phase is Copying
	Round   Round   `json:"round,omitempty"`
	Force   bool    `json:"force,omitempty"` // Open was reached from Unsure
	Origin  Origin  `json:"origin"`
	Plan    Plan    `json:"plan"`
}
