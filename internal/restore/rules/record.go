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
)

// RecordFile is the name of the [Record] in the data directory of a restored group.
const RecordFile = datadir.RestoreRecord

const maxRecordBytes = 1 << 20

// Record belongs to a restored copy. Release 0.4.0 wrote neither Request nor Branch. In a group
// that is not a shard, each data node has one, with only Admitted, Replaces and Basis.
type Record struct {
	Request *admin.RestoreRequest `json:"request,omitempty"`
	// RecoveryPoint is the time of the copy's last record when it was built.
	RecoveryPoint time.Time `json:"recovery_point,omitzero"`
	// Add lists the nodes that the group has yet to add.
	Add []Member `json:"add,omitempty"`
	// Alone lets the node serve before it has a standby.
	Alone bool `json:"alone,omitempty"`

	// Refused is set once a copy that was built on a stopped node may never be opened. Refusal says
	// why.
	Refused bool   `json:"refused,omitempty"`
	Refusal string `json:"refusal,omitempty"`

	// The commit sets these three. Replaces has history ids.
	Admitted bool          `json:"admitted,omitempty"`
	Replaces []string      `json:"replaces"`
	Branch   *admin.Branch `json:"branch,omitempty"`

	Basis Basis `json:"basis,omitzero"`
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
