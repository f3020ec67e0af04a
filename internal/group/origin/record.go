package origin

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/wal"
)

// Record says how the epochs of this node came about. Its file holds the same line twice, so that
// one damaged copy does no harm: the xxhash64 of the JSON in 16 hex digits, a space, and the JSON.
// Unknown fields are ignored.
type Record struct {
	// SharedToken says that the node last ran with a shared token store.
	SharedToken bool `json:"shared_token,omitempty"`
	// SharedUntil is the last epoch granted by a shared store that this node does not use.
	SharedUntil wal.Epoch `json:"shared_until,omitempty"`
	// Detached is the last epoch in which an operator promoted this member without its peers.
	Detached wal.Epoch `json:"detached,omitempty"`
	// Consented lists the newest epochs that began with consent to data loss, in rising order.
	Consented []wal.Epoch `json:"consented,omitempty"`
	// FirstEpoch is the last epoch with which this node has tried to start a new group.
	FirstEpoch wal.Epoch `json:"first_epoch,omitempty"`
}

const (
	recordFile     = datadir.Origin
	maxConsents    = 128
	maxRecordBytes = 8 << 10
)

func recordLine(doc []byte) []byte { return fmt.Appendf(nil, "%016x %s\n", xxhash.Sum64(doc), doc) }

// CheckRecord returns the error that the record in dir would cause at a start. It changes nothing.
func CheckRecord(files vfs.FS, dir string) error {
	_, _, err := readRecord(files, dir)
	return err
}

func readRecord(files vfs.FS, dir string) (r Record, found bool, err error) {
	path := files.PathJoin(dir, recordFile)
	b, err := durable.ReadFile(files, path, maxRecordBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return r, false, nil
	}
	if err != nil {
		return r, false, err
	}
	for _, line := range [][]byte{b[:len(b)/2], b[len(b)/2:]} {
		_, doc, _ := bytes.Cut(bytes.TrimSpace(line), []byte(" "))
		if bytes.Equal(line, recordLine(doc)) {
			err = json.Unmarshal(doc, &r)
			return r, true, err
		}
	}
	return r, false, fmt.Errorf("%s is damaged: check that the peers and token settings are "+
		"unchanged, then remove the file", path)
}

func writeRecord(files vfs.FS, dir string, r Record) error {
	doc, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return durable.ReplaceFile(files, files.PathJoin(dir, recordFile), bytes.Repeat(recordLine(doc), 2))
}
