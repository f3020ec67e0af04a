// Package shardrestore holds what replctl and repld share when a shard is restored into its own
// cluster: the record in the restored directory, and the choice of the members.
package shardrestore

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
	"repld/wal"
)

// RecordFile is the name of the [Record] in the data directory of a restored group.
const RecordFile = "restore.json"

const maxRecordBytes = 64 << 10

// Record says what a restored copy replaces, and which nodes it has yet to add.
type Record struct {
	Replaces []string `json:"replaces"` // history ids
	// Forced is the operator's consent to replace those histories even if they still serve.
	Forced bool `json:"forced,omitempty"`
	// ArchiveEnd is where the group's own archive ended when the copy was built from it, or zero.
	ArchiveEnd wal.Position `json:"archive_end,omitzero"`
	// Refused is set once the node has seen the former group running. The copy is then never
	// opened.
	Refused bool     `json:"refused,omitempty"`
	Add     []Member `json:"add,omitempty"`
	// Alone lets the node serve before it has a standby.
	Alone bool `json:"alone,omitempty"`
	// Admitted is set once the node has checked the copy against the group. It is not checked
	// again, so that the restored group can restart while other nodes are down.
	Admitted bool `json:"admitted,omitempty"`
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

// CheckSlots returns an error unless the slot record of a restored copy is that of the group.
func CheckSlots(record, space, group string) error {
	var owner struct{ Space, Group string }
	if err := json.Unmarshal([]byte(record), &owner); err != nil {
		return fmt.Errorf("slot record of the restored copy: %w", err)
	}
	if owner.Space != space || owner.Group != group {
		return fmt.Errorf("the archive holds group %s of slot space %q, not %s of %q; restore this group's own archive",
			owner.Group, owner.Space, group, space)
	}
	return nil
}
