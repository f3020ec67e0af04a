package admin

import (
	"encoding/json"
	"time"

	"repld/wal"
)

// RestoreCommand has the flags of a restore under the cluster's own name. It is the request of
// [BuildRestored].
type RestoreCommand struct {
	RestoreTarget
	Force    bool     `json:"force,omitempty"`
	GiveUp   []string `json:"give_up"` // nil without the flag
	TakeOver bool     `json:"take_over,omitempty"`
	Members  []string `json:"members,omitempty"` // as NAME or NAME:witness
	Alone    bool     `json:"alone,omitempty"`
	Plan     bool     `json:"plan,omitempty"`
	// KeepUsers accepts the replicated users of another cluster.
	KeepUsers bool `json:"keep_users,omitempty"`
	// FormerUsers takes the replicated users back to the target too.
	FormerUsers bool `json:"former_users,omitempty"`
	// NoDigest leaves the digest out of the result. It would read all rows.
	NoDigest bool `json:"no_digest,omitempty"`
	// Former has the peer addresses of the machines on which the cluster has run before, by host.
	Former map[string]string `json:"former,omitempty"`
}

// RestoreTarget selects the groups, their archive and the recovery target. The zero value is the
// end of the configured archive of every group.
type RestoreTarget struct {
	Group string `json:"group,omitempty"`

	From       string `json:"from,omitempty"`
	Of         string `json:"of,omitempty"`
	KeyFile    string `json:"key_file,omitempty"`
	Generation int    `json:"generation,omitempty"`

	ToLSN  wal.LSN   `json:"to_lsn,omitempty"`
	ToTime time.Time `json:"to_time,omitzero"`
	Ago    string    `json:"ago,omitempty"` // the duration from which ToTime or Since was computed
	Epoch  wal.Epoch `json:"epoch,omitempty"`
	Backup string    `json:"backup,omitempty"`

	// Before, if set, puts ToLSN before the first record with a matching effect. After and Since
	// limit the search.
	Before string    `json:"before,omitempty"`
	After  wal.LSN   `json:"after,omitempty"`
	Since  time.Time `json:"since,omitzero"`
}

// RestorePlan is a plan whose target was given as a duration before now.
type RestorePlan struct {
	Target  RestoreTarget `json:"target"`
	End     wal.Position  `json:"end"` // the last whole frame of its copy
	Made    time.Time     `json:"made"`
	History string        `json:"history"` // of the group at that time
}

// RestoreNode describes a data node that takes part in a restore.
type RestoreNode struct {
	Node string `json:"node"`
	// FreeBytes is the disk space that a copy may take, or nil if that is not known.
	FreeBytes  *int64        `json:"free_bytes,omitempty"`
	ApplyDelay time.Duration `json:"apply_delay,omitempty"`
	// Quarantined names the ranges in its diverged directory.
	Quarantined []string `json:"quarantined,omitempty"`
	// HasCheckpoint is set if it has one from before the target, whose files a copy can share.
	HasCheckpoint bool `json:"has_checkpoint,omitempty"`
}

// PrepareRequest is the request of [PrepareRestored].
type PrepareRequest struct {
	History string   `json:"history"` // of the copy
	Nodes   []string `json:"nodes"`
}

// PreparedStandby says whether a future standby has the restored state. A node that has not is
// seeded after the commit.
type PreparedStandby struct {
	Node string `json:"node"`
	// From is "checkpoint ID", or "node NAME". It is "" if the node does not have the state.
	From    string `json:"from,omitempty"`
	Problem string `json:"problem,omitempty"`
	// Unsupported is set if it is in no group yet.
	Unsupported bool `json:"unsupported,omitempty"`
}

// CountedLog says which history [RestoreRequest.Archived] describes, if not the restored one.
type CountedLog struct {
	Histories []string     `json:"histories"` // of the newest generation of the group's own archive
	Fork      wal.Position `json:"fork"`      // the last frame that it shares with the copy
}

// InstallRequest is the request of [InstallRestored].
type InstallRequest struct {
	Plan bool `json:"plan,omitempty"` // leave the group as it is
	// Restore, with Plan, is a restore to preview whose copy has not been built.
	Restore *RestoreRequest `json:"restore,omitempty"`
	// History identifies the copy. With Plan, Step says what to do with it.
	History string   `json:"history,omitempty"`
	Step    CopyStep `json:"step,omitempty"`
}

// CopyStep is a request about a restored copy that does not change its group.
type CopyStep string

// The steps.
const (
	CheckCopy   CopyStep = "check"   // take all steps that need no seal
	DiscardCopy CopyStep = "discard" // delete it, unless it is committed
	FindCommit  CopyStep = "find"    // return the branch of the group's history, if it has one
	ArchiveLog  CopyStep = "archive" // have the group archive its log without delay
)

// RestoreRequest is the recovery target of a restore in place, and the operator's consent.
type RestoreRequest struct {
	// Source has the history ids of the archive that is restored. An old archive has none.
	Source []string `json:"source,omitempty"`
	// NamedArchive is set if the operator has named that archive, or its generation.
	NamedArchive bool `json:"named_archive,omitempty"`
	// OwnArchive is set if the group's own archive has the same history.
	OwnArchive bool `json:"own_archive,omitempty"`
	// Expected has the ids of the other histories that the command has found.
	Expected []string `json:"expected,omitempty"`

	// ToLSN is the target if that is known as a record. Otherwise the target is ToTime, or the end
	// of the history if that is zero too.
	ToLSN  wal.LSN   `json:"to_lsn,omitempty"`
	ToTime time.Time `json:"to_time,omitzero"`

	// Force gives up the records after the target, and the machines in Unreachable.
	Force bool `json:"force,omitempty"`
	// Unreachable lists the machines that the command has shown to the operator as unreachable.
	// AnyUnreachable is set instead if it has not asked them.
	Unreachable    []string `json:"unreachable,omitempty"`
	AnyUnreachable bool     `json:"any_unreachable,omitempty"`
	// GiveUp lists the machines that the operator has given up by name.
	GiveUp []string `json:"give_up,omitempty"`
	// TakeOver gives up whichever machines have written the group's own archive.
	TakeOver bool `json:"take_over,omitempty"`
	// Former is that of the [RestoreCommand].
	Former map[string]string `json:"former,omitempty"`

	// Target is what the operator has typed.
	Target RestoreTarget `json:"target,omitzero"`
	// Asked is the time of the command, and Seen has the last archived record of each history at
	// that time. Release 0.5.0 wrote neither.
	Asked time.Time               `json:"asked,omitzero"`
	Seen  map[string]wal.Position `json:"seen,omitempty"`
	// Archived describes the records after the target in the archive that is restored. If Counted
	// is set, it describes the archived records of the current history that the copy lacks.
	Archived Changes     `json:"archived,omitzero"`
	Counted  *CountedLog `json:"counted,omitempty"`
	// Uncounted says why not all of those records could be read.
	Uncounted string `json:"uncounted,omitempty"`
	// FormerUsers gives up the changes of users after the target too.
	FormerUsers bool `json:"former_users,omitempty"`
	// AllUsers is set if no other group uses the ACL files, which may then be changed.
	AllUsers bool `json:"all_users,omitempty"`
}

// Changes summarizes a range of a log.
type Changes struct {
	End wal.Position `json:"end,omitzero"`
	// Writes counts the records in which a client has changed keys, functions or users.
	Writes uint64 `json:"writes,omitempty"`
	// Users has the replicated users that were changed, and whether they exist at the end.
	Users map[string]bool `json:"users,omitempty"`
	// Rules has the last rules of those that exist. Release 0.9.0 does not report them.
	Rules map[string]string `json:"rules,omitempty"`
	// CopiedFrom names the cluster from which a reshard began to copy.
	CopiedFrom string `json:"copied_from,omitempty"`
	// Settings names the replicated parameters that were set.
	Settings []string `json:"settings,omitempty"`
	// Awaited is the last value that was given to the setting of the awaited salvages, or "".
	Awaited string `json:"awaited,omitempty"`
	// StateVersion is the version to which the state was raised, or 0.
	StateVersion int `json:"state_version,omitempty"`
}

// LoginChanges names the users that a restore affects.
type LoginChanges struct {
	Kept     []string `json:"kept,omitempty"`     // their changes after the target stay in force
	Ended    []string `json:"ended,omitempty"`    // the copy lacks them
	Returned []string `json:"returned,omitempty"` // they were removed after the target
	Reverted []string `json:"reverted,omitempty"` // they get their earlier passwords and rights
	// Archived are replicated users whose lines in the ACL files become comments.
	Archived []string `json:"archived,omitempty"`
}

// Branch is the record of a restore in place: where its history begins, and what it gives up.
type Branch struct {
	// Epoch numbers the record. It is above all epochs of the histories that it replaces.
	Epoch    wal.Epoch `json:"epoch"`
	History  string    `json:"history,omitempty"`
	Replaces []string  `json:"replaces"` // history ids
	Fork     wal.LSN   `json:"fork"`     // the last record that is kept; 0 if not known yet
	// Node has received the copy. Target and Asked are those of the request.
	Node   string        `json:"node,omitempty"`
	Target RestoreTarget `json:"target,omitzero"`
	Asked  time.Time     `json:"asked,omitzero"`
	// Whole is set if the copy is known to have every write from before the target.
	Whole bool `json:"whole"`
	// Records counts the records after Fork in the longest log, which is on the node Holder.
	Records uint64 `json:"records_given_up"`
	Holder  string `json:"holder,omitempty"`
	// Discarded lists the nodes with data of another history, which is given up as a whole.
	Discarded []string `json:"discarded,omitempty"`
	// GivenUp lists the machines whose data is unknown. Writes that only they have are lost.
	GivenUp []string `json:"nodes_given_up,omitempty"`
	// Writes counts the known writes of clients that are given up.
	Writes uint64       `json:"writes_given_up"`
	Logins LoginChanges `json:"logins,omitzero"`
	// Settings and StateVersion are those of the [Changes] that are given up.
	Settings     []string `json:"settings,omitempty"`
	StateVersion int      `json:"state_version,omitempty"`
	// LeftBehind lists the stopped former machines, whose unarchived writes are not restored.
	LeftBehind []string `json:"left_behind,omitempty"`
	// Members are those of a group that is not a shard. It starts without those in Absent.
	Members []string `json:"members,omitempty"`
	Absent  []string `json:"absent,omitempty"`
	// NeedsForce is set by [CheckCopy] if the restore would be refused without --force.
	NeedsForce bool `json:"needs_force,omitempty"`
	// NeedsAlone is set if no other data node has answered.
	NeedsAlone bool `json:"needs_alone,omitempty"`
	// Nodes is set by [CheckCopy], for all data nodes that have answered.
	Nodes []RestoreNode `json:"nodes,omitempty"`
	// Plans is set by [FindCommit].
	Plans []RestorePlan `json:"plans,omitempty"`
	// Saved is the name under which salvage finds the records after Fork.
	Saved string `json:"saved,omitempty"`
	// NotSaved says why the records after Fork are not offered to salvage.
	NotSaved string `json:"not_saved,omitempty"`
	// Awaits has the ranges until whose salvage the restored group refuses writes, the newest
	// first.
	Awaits []AwaitedRange `json:"awaits_salvage,omitempty"`
	// Completed describes the copy if the node has appended records to it. It has some fields of
	// the result of a restore.
	Completed json.RawMessage `json:"completed,omitempty"`
}

// AwaitedRange is a range of undone writes. Except is the --before of its restore.
type AwaitedRange struct {
	Name   string `json:"name"`
	Except string `json:"except,omitempty"`
	// Unfinished is the command of a salvage that has written a part of some connected keys, until
	// it has ended.
	Unfinished string `json:"unfinished,omitempty"`
}

// AlarmRestoredMembers is raised while a restored shard lacks members.
const AlarmRestoredMembers = "restored-members"
