package admin

import (
	"time"

	"repld/wal"
)

// RecoveryTarget is the point in a node's own log at which a point-in-time promotion ends the
// history.
type RecoveryTarget struct {
	At   wal.Position `json:"at"`   // end of the last frame that is kept whole
	LSN  wal.LSN      `json:"lsn"`  // the last record kept
	Time time.Time    `json:"time"` // time of that record's frame
	Why  string       `json:"why"`  // the target as the operator specified it
	// Records after At that are rewritten in the new epoch.
	Carried     uint64 `json:"carried"`
	Quarantined uint64 `json:"aside"` // number of quarantined records
	Matched     uint64 `json:"matched,omitempty"`
	// Effects after the target that match the predicate.
	MatchedEffects uint64 `json:"matched_effects,omitempty"`
	// Applied position of the state being promoted.
	Applied wal.Position   `json:"applied"`
	Held    bool           `json:"held"`
	Around  []NearbyRecord `json:"around,omitempty"`
	// Users is set in a plan whose discarded records change replicated users.
	Users *UserRollback `json:"users,omitempty"`
}

// NearbyRecord is a record just before or after the recovery target.
type NearbyRecord struct {
	LSN     wal.LSN   `json:"lsn"`
	Time    time.Time `json:"time"`
	Kind    string    `json:"kind"`
	Effects []string  `json:"effects,omitempty"`
	Kept    bool      `json:"kept"`
}

// IsPointInTime reports whether the request is for a point-in-time promotion.
func (r PromoteRequest) IsPointInTime() bool {
	return r.ToLSN != 0 || r.ToTime != nil || r.Before != ""
}

// ReplayHold records when and why log replay was paused on a standby.
type ReplayHold struct {
	Since  time.Time `json:"since"`
	Reason string    `json:"reason"`
}

// HoldReplayRequest pauses log replay on a standby, or resumes it if Release is set.
type HoldReplayRequest struct {
	Node    string `json:"node,omitempty"`
	Release bool   `json:"release,omitempty"`
	Reason  string `json:"reason,omitempty"`
}

// HoldReplayResult reports the replay position of a standby.
type HoldReplayResult struct {
	Node    string       `json:"node"`
	Hold    *ReplayHold  `json:"hold,omitempty"` // nil if replay is not paused
	Applied wal.Position `json:"applied"`
	Durable wal.Position `json:"durable"`
	Next    time.Time    `json:"next,omitzero"` // write time of the first unapplied record
}

// SalvageRequest asks the active what reapplying quarantined records would do. If Apply is set, the
// active reapplies them.
type SalvageRequest struct {
	// The node to ask first for the records; by default, the receiving node.
	Node   string `json:"node,omitempty"`
	Name   string `json:"name"`             // name of the quarantined suffix
	Keys   string `json:"keys,omitempty"`   // include only keys that match this pattern
	Except string `json:"except,omitempty"` // effects to exclude, such as 'DEL user:*'
	Apply  bool   `json:"apply,omitempty"`
	Limit  int    `json:"limit,omitempty"` // items listed; default 100, at most 1000
	// MoreExcept has further effects to exclude.
	MoreExcept []string `json:"more_except,omitempty"`
	// MoreKeys has further patterns of keys to include.
	MoreKeys []string `json:"more_keys,omitempty"`
	// Resolve says what to do with the selected keys that are conflicts. The default is nothing.
	Resolve Resolution `json:"resolve,omitempty"`
	// CheckExcept asks only for [SalvageResult.Unmatched] and [SalvageResult.Deletions], or,
	// without exceptions, for [SalvageResult.RepeatsMistake].
	CheckExcept bool `json:"check_except,omitempty"`
	// GiveUp salvages nothing, but lets clients write although a rollback has undone the range.
	GiveUp bool `json:"give_up,omitempty"`
	// Force gives up even if an interrupted salvage has applied transactions in part.
	Force bool `json:"force,omitempty"`
}

// Resolution is a way to resolve the conflicts of a salvage.
type Resolution string

// The resolutions.
const (
	// ResolveReplace gives a key the value that the undone writes have left in it.
	ResolveReplace Resolution = "replace"
	// ResolveMerge adds the undone elements of a collection to the present ones.
	ResolveMerge Resolution = "merge"
	// ResolveAdd adds an undone counter to the present one.
	ResolveAdd Resolution = "add"
	// ResolveKeep leaves each conflict as it is, and writes the keys that it holds back.
	ResolveKeep Resolution = "keep"
)

// WritesHeldKeys reports whether the resolution may apply a transaction in part.
func (r Resolution) WritesHeldKeys() bool { return r == ResolveReplace || r == ResolveKeep }

// Combines reports whether the resolution keeps the present value.
func (r Resolution) Combines() bool { return r == ResolveMerge || r == ResolveAdd }

// Exceptions returns all effects to exclude.
func (r SalvageRequest) Exceptions() []string {
	if r.Except == "" {
		return r.MoreExcept
	}
	return append([]string{r.Except}, r.MoreExcept...)
}

// SalvageLog describes the log that a node without an archive keeps for its quarantined records.
// Salvage needs it to find conflicts.
type SalvageLog struct {
	Bytes int64     `json:"bytes"`
	Limit int64     `json:"limit"` // beyond this, the log is trimmed
	Until time.Time `json:"until"`
}

// Salvage outcomes for a key in a quarantined suffix.
const (
	SalvageApply    = "apply"    // the key is unchanged, so the write is (or would be) reapplied
	SalvageConflict = "conflict" // the key is left as it is; see SalvageItem.Reason
	SalvageSame     = "same"     // the key already has this value
	SalvageExpired  = "expired"  // the key's TTL has expired
)

// SalvageItem is the net effect of a suffix on one key.
type SalvageItem struct {
	Database int     `json:"database,omitempty"`
	Key      string  `json:"key"`
	Op       string  `json:"op"` // set or del; function if Key names a function library
	Bytes    int     `json:"bytes"`
	LSN      wal.LSN `json:"lsn"` // LSN of the key's last effect in the suffix
	Verdict  string  `json:"verdict"`
	Reason   string  `json:"reason,omitempty"` // of a conflict, or how it was resolved
}

// SalvageResult counts keys by outcome.
type SalvageResult struct {
	Node     string       `json:"node"` // "" if the records are in the archive
	Name     string       `json:"name"`
	From     wal.Position `json:"from"`
	To       wal.Position `json:"to"`
	Applied  bool         `json:"applied"` // false for a dry run
	Records  uint64       `json:"records"` // records in the suffix
	Effects  uint64       `json:"effects"` // effects on the selected keys
	Excepted uint64       `json:"excepted"`
	// Effects that delete all keys; never reapplied.
	Clears    uint64        `json:"clears"`
	Swaps     uint64        `json:"swaps,omitempty"` // of databases: never written again
	Keys      uint64        `json:"keys"`            // keys with a net effect
	Apply     uint64        `json:"apply"`           // keys that were, or would be, written again
	Conflicts uint64        `json:"conflicts"`
	Same      uint64        `json:"same"`
	Expired   uint64        `json:"expired"`
	Items     []SalvageItem `json:"items,omitempty"` // conflicts first, as many as the limit

	// HeldBack counts the Conflicts that are only connected with a change that is not written.
	HeldBack uint64 `json:"held_back,omitempty"`
	// InTransactions counts the Conflicts that lack the change of a transaction, script or move.
	// They keep writes refused after a restore.
	InTransactions uint64 `json:"in_transactions,omitempty"`

	// WasAwaited is set if this request has ended the group's wait for the range. WritesRefused is
	// [NodeStatus.AwaitedSalvage] after it.
	WasAwaited    bool   `json:"was_awaited,omitempty"`
	WritesRefused string `json:"writes_refused,omitempty"`

	// Partial counts the transactions that are applied in part. Transactions lists as many as the
	// limit, first those with a conflict.
	Partial      uint64               `json:"partial,omitempty"`
	Transactions []SalvageTransaction `json:"transactions,omitempty"`

	// Unmatched are the exceptions that match no record, whatever keys are selected. Deletions are
	// the first of the Deleted keys that clients have deleted, and no exception matches.
	Unmatched []string      `json:"unmatched,omitempty"`
	Deletions []SalvageItem `json:"deletions,omitempty"`
	Deleted   uint64        `json:"deleted,omitempty"`

	// RepeatsMistake is set if a rollback has undone the range, and a change of a selected key may
	// be its mistake. Mistake is its --before. If that is not known, the Deletions may be.
	RepeatsMistake bool   `json:"repeats_mistake,omitempty"`
	Mistake        string `json:"mistake,omitempty"`
}

// SalvageTransaction is a transaction, script or command of which a salvage applies only some keys.
type SalvageTransaction struct {
	LSN     wal.LSN      `json:"lsn"`
	Applied []SalvageKey `json:"applied"`
	Skipped []SalvageKey `json:"skipped"`
	More    int          `json:"more,omitempty"` // keys that are not listed
}

// SalvageKey is a key or another part of a [SalvageTransaction].
type SalvageKey struct {
	Database int    `json:"database,omitempty"`
	Key      string `json:"key"`
	Reason   string `json:"reason,omitempty"` // why it is skipped
	Op       string `json:"op,omitempty"`     // flush, swap or function; "" for a key
}
