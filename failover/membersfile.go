package failover

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
	"repld/internal/base/strict"
)

// MembersFile is the name of the record in a group's directory: the same box (see doc.go) twice, each padded with zeros to membersSlot, replaced as a whole.
const MembersFile = "members"

// membersSlot bounds a record in bytes: a heartbeat carries it.
const membersSlot = 16 << 10

// ReadMembers reads the record in dir, an empty one if there is none. One copy that is damaged does no harm. Without both, this node would forget whose word it has to refuse.
func ReadMembers(files vfs.FS, dir string) (*Members, error) {
	path := files.PathJoin(dir, MembersFile)
	b, err := durable.ReadFile(files, path, 2*membersSlot)
	if errors.Is(err, fs.ErrNotExist) {
		return &Members{}, nil
	}
	if err != nil {
		return nil, err
	}
	first, err := decodeMembers(b[:min(len(b), membersSlot)])
	if err == nil || errors.Is(err, ErrVersion) {
		return first, err
	}
	second, again := decodeMembers(b[min(len(b), membersSlot):])
	if again != nil {
		return nil, fmt.Errorf("%w; if the other nodes are running, remove it: this node then recovers the membership from them", &CorruptError{File: path, Reason: err.Error()})
	}
	return second, nil
}

// WriteMembers makes the record durable, whole or not at all.
func WriteMembers(files vfs.FS, dir string, m *Members) error {
	b, err := encodeMembers(m)
	if err != nil {
		return err
	}
	path := files.PathJoin(dir, MembersFile)
	if err := durable.WriteFile(files, path+".new", append(b, b...)); err != nil {
		return err
	}
	if err := files.Rename(path+".new", path); err != nil {
		return fmt.Errorf("rename %s: %w", path, err)
	}
	return durable.SyncDir(files, dir)
}

func encodeMembers(m *Members) ([]byte, error) {
	doc, err := json.Marshal(m)
	if err != nil || len(doc) > membersSlot-boxHeader {
		return nil, fmt.Errorf("members: %w: record of %d bytes: %w", ErrInvalid, len(doc), err)
	}
	b := encodeBox(membersMagic, uint64(m.Epoch), doc)
	return append(b, make([]byte, membersSlot-len(b))...), nil
}

func decodeMembers(b []byte) (*Members, error) {
	_, doc, err := decodeBox(membersMagic, b)
	if err != nil {
		return nil, err
	}
	var m Members
	if err := strict.Decode(doc, &m); err != nil {
		return nil, fmt.Errorf("%w: %w", errBox, err)
	}
	return &m, nil
}
