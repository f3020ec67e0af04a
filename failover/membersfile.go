package failover

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
	"repld/internal/base/envelope"
	"repld/internal/base/strictjson"
)

// MembersFile is the name of the membership file in a group's directory. It holds two equal slots
// of membersSlotSize bytes, and is replaced atomically. A slot has an envelope (see the package
// comment) with the record, then one with its [Intent] if it has any, then zeros. Releases up to
// 0.3.0 read only the first envelope.
const MembersFile = "members"

// membersSlotSize is the maximum size of a record in bytes. The record must fit in a heartbeat.
const membersSlotSize = 16 << 10

// ReadMembers reads the record in dir, or returns an empty one if there is none. It tolerates one
// damaged copy. If both are damaged it fails, because the node would forget which peers it must
// reject.
func ReadMembers(files vfs.FS, dir string) (*Members, error) {
	path := files.PathJoin(dir, MembersFile)
	b, err := durable.ReadFile(files, path, 2*membersSlotSize)
	if errors.Is(err, fs.ErrNotExist) {
		return &Members{}, nil
	}
	if err != nil {
		return nil, err
	}
	first, err := decodeMembers(b[:min(len(b), membersSlotSize)])
	if errors.Is(err, ErrVersion) {
		return nil, err
	}
	second, again := decodeMembers(b[min(len(b), membersSlotSize):])
	if err == nil && (again != nil || !second.Intent.newer(first.Intent)) {
		return first, nil
	}
	if again != nil {
		return nil, fmt.Errorf("%w; if the other nodes are running, remove it: this node then recovers the membership from them", &CorruptError{File: path, Reason: err.Error()})
	}
	return second, nil
}

// WriteMembers writes the record atomically and durably.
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
	doc, _ := json.Marshal(m.withoutIntent()) // strings and numbers cannot fail
	b := envelope.Encode(membersMagic, uint64(m.Epoch), doc)
	if len(b) > membersSlotSize {
		return nil, fmt.Errorf("members: %w: record of %d bytes", ErrInvalid, len(doc))
	}
	// An intent must not stop the node, which can get it from its peers again.
	if doc, _ = json.Marshal(m.Intent); m.Intent.newer(Intent{}) && len(b)+envelope.HeaderSize+len(doc) <= membersSlotSize {
		b = append(b, envelope.Encode(intentMagic, uint64(m.Intent.Epoch), doc)...)
	}
	return append(b, make([]byte, membersSlotSize-len(b))...), nil
}

func decodeMembers(b []byte) (*Members, error) {
	_, doc, err := envelope.Decode(membersMagic, b)
	if err != nil {
		return nil, err
	}
	var m Members
	if err := strictjson.Decode(doc, &m); err != nil {
		return nil, fmt.Errorf("%w: %w", envelope.ErrDamaged, err)
	}
	m.Intent = decodeIntent(b[envelope.HeaderSize+len(doc):])
	return &m, nil
}

// decodeIntent decodes the rest of a slot. It returns no intent if that is empty or damaged, and
// ignores unknown fields, as a heartbeat does.
func decodeIntent(b []byte) (i Intent) {
	if _, doc, err := envelope.Decode(intentMagic, b); err != nil || json.Unmarshal(doc, &i) != nil {
		return Intent{}
	}
	return i
}
