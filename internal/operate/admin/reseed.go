package admin

import (
	"time"

	"repld/wal"
)

// ReseedRequest asks the standby Node (by default, the receiving node) to replace its state with a
// copy from the active or from its archive.
type ReseedRequest struct {
	Node    string `json:"node,omitempty"`
	Archive bool   `json:"archive,omitempty"` // use the archive, and fall back to the active
	// With Archive: change nothing instead of falling back.
	Only   bool   `json:"only,omitempty"`
	Reason string `json:"reason,omitempty"`
	// With Archive: the id of the only backup to use. It implies Only.
	Backup string `json:"backup,omitempty"`
	Plan   bool   `json:"plan,omitempty"` // dry run of a reseed from the active
	// DiscardCopy is the consent to delete the node's copy first, if a second one does not fit.
	DiscardCopy bool `json:"discard_copy,omitempty"`
}

// ReseedResult describes a completed reseed.
type ReseedResult struct {
	Node   string `json:"node"`
	From   string `json:"from"` // "archive", or the active's name
	Backup string `json:"backup,omitempty"`
	// Initial position of the new state; later records were replayed from the log.
	Position wal.Position `json:"position"`
	Applied  wal.Position `json:"applied"`
	Note     string       `json:"note,omitempty"` // why it did not come from the archive
	Seconds  float64      `json:"seconds"`
	// Plan is set in a dry run, which fills in only Node and From besides.
	Plan *CopyEstimate `json:"plan,omitempty"`
	// Discards is set if the plan is to delete the present copy first.
	Discards bool `json:"discards,omitempty"`
}

// SeedStatus describes a running seed, or the last one since the process started.
type SeedStatus struct {
	// "archive", "restore", or the name of the node that sent it.
	From     string       `json:"from"`
	Snapshot string       `json:"snapshot,omitempty"` // id of the backup or snapshot
	Position wal.Position `json:"position"`           // position of the seeded state
	Archived wal.LSN      `json:"archived,omitempty"` // last LSN of the log read from the archive
	At       time.Time    `json:"at,omitzero"`
	Running  bool         `json:"running,omitempty"`
	Bytes    int64        `json:"bytes,omitempty"` // bytes received out of Total, while running
	Total    int64        `json:"total,omitempty"`
	Note     string       `json:"note,omitempty"` // why the archive was not used, or only in part
}
