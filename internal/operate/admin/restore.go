package admin

import (
	"encoding/json"
	"time"

	"repld/wal"
)

// InstallRequest is the request of [InstallRestored].
type InstallRequest struct {
	Plan bool `json:"plan,omitempty"` // only check that the cluster allows a restore
	// Restore, with Plan, is the restore to preview.
	Restore *RestoreRequest `json:"restore,omitempty"`
}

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
}

// Branch is the record of a restore in place: where its history begins, and what it gives up.
type Branch struct {
	// Epoch numbers the record. It is above all epochs of the histories that it replaces.
	Epoch    wal.Epoch `json:"epoch"`
	History  string    `json:"history,omitempty"`
	Replaces []string  `json:"replaces"` // history ids
	Fork     wal.LSN   `json:"fork"`     // the last record that is kept; 0 if not known yet
	// Whole is set if the copy is known to have every write from before the target.
	Whole bool `json:"whole"`
	// Records counts the records after Fork in the longest log, which is on the node Holder.
	Records uint64 `json:"records_given_up"`
	Holder  string `json:"holder,omitempty"`
	// Discarded lists the nodes with data of another history, which is given up as a whole.
	Discarded []string `json:"discarded,omitempty"`
	// GivenUp lists the machines whose data is unknown. Writes that only they have are lost.
	GivenUp []string `json:"nodes_given_up,omitempty"`
	// NotSaved says why the records after Fork are not offered to salvage.
	NotSaved string `json:"not_saved,omitempty"`
	// Completed describes the copy if the node has appended records to it. It has some fields of
	// the result of a restore.
	Completed json.RawMessage `json:"completed,omitempty"`
}

// AlarmRestoredMembers is raised while a restored shard lacks members.
const AlarmRestoredMembers = "restored-members"
