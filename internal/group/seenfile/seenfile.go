// Package seenfile stores the highest log position that each peer has reported. It is separate from
// package election so that replctl can verify the file.
package seenfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
)

const maxBytes = 64 << 10

// Positions has the position of each peer, by name.
type Positions = map[string]failover.ObservedPosition

// record is the file format: the encoded positions and their checksum.
type record struct {
	Sum   uint32          `json:"crc32c"`
	Peers json.RawMessage `json:"peers"`
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Read returns the positions in the directory of a group, or nil if it has no file.
func Read(files vfs.FS, dir string) (by Positions, err error) {
	path := files.PathJoin(dir, datadir.Seen)
	text, err := durable.ReadFile(files, path, maxBytes)
	if err == nil {
		by, err = decode(text)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("load peer positions: %w; check that no other node runs on an older "+
			"copy of its data directory, then remove %s", err, path)
	}
	return by, nil
}

func decode(text []byte) (by Positions, err error) {
	var r record
	if err := json.Unmarshal(text, &r); err != nil {
		return nil, err
	}
	if sum := crc32.Checksum(r.Peers, castagnoli); sum != r.Sum {
		return nil, fmt.Errorf("checksum is %08x, expected %08x", sum, r.Sum)
	}
	err = json.Unmarshal(r.Peers, &by)
	return by, err
}

// Write replaces the file atomically and durably.
func Write(files vfs.FS, dir string, by Positions) error {
	peers, err := json.Marshal(by)
	if err != nil {
		return err
	}
	text, err := json.Marshal(record{Sum: crc32.Checksum(peers, castagnoli), Peers: peers})
	if err != nil {
		return err
	}
	return durable.ReplaceFile(files, files.PathJoin(dir, datadir.Seen), text)
}
