package rules

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/base/slots"
	"repld/internal/operate/admin"
	"repld/wal"
)

// RecordFile is the name of the [Record] in the data directory of a restored group.
const RecordFile = datadir.RestoreRecord

const maxRecordBytes = 4 << 20

// Record belongs to a restored copy. Release 0.4.0 wrote neither Request nor Branch.
type Record struct {
	Request *admin.RestoreRequest `json:"request,omitempty"`
	// RecoveryPoint is the time of the copy's last record.
	RecoveryPoint time.Time `json:"recovery_point,omitzero"`
	Content       Content   `json:"content,omitzero"`
	// Newest has the users that the restore keeps, unless a node has later ones.
	Newest NewestUsers `json:"newest_users,omitzero"`
	// Add lists the nodes that a shard has yet to add.
	Add []Member `json:"add,omitempty"`
	// Alone lets the node serve before it has a standby.
	Alone bool `json:"alone,omitempty"`
	// PlanOnly keeps the copy from being committed.
	PlanOnly bool `json:"plan_only,omitempty"`
	// NoDigest is that of the [admin.RestoreCommand].
	NoDigest bool `json:"no_digest,omitempty"`
	// NoLocal keeps the standbys from using their checkpoints.
	NoLocal bool `json:"no_local,omitempty"`
	// Prepared names the standbys that have the state at PreparedAt.
	Prepared   []string     `json:"prepared,omitempty"`
	PreparedAt wal.Position `json:"prepared_at,omitzero"`

	// Refused is set once a copy that was built on a stopped node may never be opened. Refusal says
	// why.
	Refused bool   `json:"refused,omitempty"`
	Refusal string `json:"refusal,omitempty"`

	// The commit sets these four. Replaces has history ids.
	Admitted  bool          `json:"admitted,omitempty"`
	Replaces  []string      `json:"replaces"`
	Branch    *admin.Branch `json:"branch,omitempty"`
	Successor *Successor    `json:"successor,omitempty"`

	Basis *Basis `json:"basis,omitempty"`
}

// Content is what the rules need to know about the state of a copy.
type Content struct {
	NoKeys bool     `json:"no_keys,omitempty"`
	Users  []string `json:"users,omitempty"` // the replicated ones
	// UserRows has their rules, with the overrides. Release 0.9.0 did not write it.
	UserRows map[string]string `json:"user_rows,omitempty"`
}

// Basis is the archive as release 0.5.0 saw it when it restored a group that is not a shard. It
// wrote a record with Admitted, Replaces and Basis on each data node.
type Basis struct {
	Histories []string     `json:"histories"` // only "" if the archive has no id
	End       wal.Position `json:"end"`
}

// State says whether a copy may be opened.
type State int

// The states.
const (
	Built     State = iota // it awaits a decision
	Refused                // it may never be opened
	Committed              // it may be opened; so may data that no restore has produced
	Replaced               // the archive has shown that a restore has replaced it
)

// State returns the state of the copy, which has the given history.
func (r Record) State(history string) State {
	switch {
	case r.Admitted && r.Basis == nil && slices.Contains(r.Replaces, history):
		return Replaced
	case r.Admitted:
		return Committed
	case r.Refused:
		return Refused
	}
	return Built
}

// ReplacedRecord returns a record that gives a copy of a history the state [Replaced].
func ReplacedRecord(history string) Record {
	return Record{Admitted: true, Replaces: []string{history}}
}

// AsRequest converts the record of a copy with a [Basis] that has never served. It has no target,
// so the copy stays at end, its last record.
func (r Record) AsRequest(end wal.LSN) Record {
	req := &admin.RestoreRequest{
		Source: sortedSet(r.Basis.Histories), Expected: r.Replaces, ToLSN: end,
		Seen: map[string]wal.Position{},
	}
	for _, id := range r.Basis.Histories {
		req.Seen[id] = r.Basis.End
	}
	return Record{Request: req}
}

// Member is a node of a restored group.
type Member struct {
	Name    string `json:"name"`
	Addr    string `json:"addr"`
	Witness bool   `json:"witness,omitempty"`
}

// Encode returns the content of RecordFile.
func (r Record) Encode() []byte {
	text, _ := json.Marshal(r) // strings and booleans cannot fail
	return append(text, '\n')
}

// ReadRecord reads the record in dir. A directory that is not the result of a restore counts as
// admitted, and replaces nothing.
func ReadRecord(files vfs.FS, dir string) (r Record, err error) {
	path := files.PathJoin(dir, RecordFile)
	text, err := durable.ReadFile(files, path, maxRecordBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return Record{Admitted: true}, nil
	} else if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil {
		return r, fmt.Errorf("read %s: %w; remove it if the restored group has all its members, or restore it again", path, err)
	}
	return r, nil
}

// WriteRecord replaces the record in dir atomically and durably.
func WriteRecord(files vfs.FS, dir string, r Record) error {
	return durable.ReplaceFile(files, files.PathJoin(dir, RecordFile), r.Encode())
}

// CopiedUsersSetting is the name of the replicated setting that marks all stored users as copied
// from another cluster. Its value is the name of the copy, and no other cluster acts on it.
const CopiedUsersSetting = "users-copied-to"

// SlotsSetting is the name of the replicated setting that holds a group's slot record.
const SlotsSetting = "slots"

// SlotOwner returns the slot space and the group that a slot record names.
func SlotOwner(record string) (space, group string, err error) {
	var owner struct{ Space, Group string }
	if err := json.Unmarshal([]byte(record), &owner); err != nil {
		return "", "", fmt.Errorf("slot record of the restored copy: %w", err)
	}
	return owner.Space, owner.Group, nil
}

// CheckSlots returns an error unless the slot record of a restored copy is that of the group.
func CheckSlots(record, space, group string) error {
	storedSpace, storedGroup, err := SlotOwner(record)
	if err != nil || (storedSpace == space && storedGroup == group) {
		return err
	}
	return fmt.Errorf("the archive holds group %s of slot space %q, not %s of %q; "+
		"restore this group's own archive, or, if replctl init has written a new configuration, "+
		"set slot_space: %[2]q on every node", storedGroup, storedSpace, group, space)
}

// CheckRanges returns an error unless a slot record has the configured slots.
func CheckRanges(record string, configured *slots.Set) error {
	var stored struct{ Ranges []slots.Range }
	if err := json.Unmarshal([]byte(record), &stored); err != nil {
		return fmt.Errorf("slot record of the restored copy: %w", err)
	}
	if !slices.Equal(stored.Ranges, configured.Ranges()) {
		return fmt.Errorf("the archive holds the slots %v, but the configuration has %s; "+
			"configure as many shards as the cluster had", stored.Ranges, configured)
	}
	return nil
}
