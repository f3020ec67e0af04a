package wal

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"repld/internal/base/durable"
	"repld/internal/base/strictjson"
)

// Markers are small files next to the segments. Each has one line with a magic string and a
// checksum, followed by JSON. A marker is written under a temporary name, synced and renamed, so it
// appears atomically.
const (
	markerMagic = "repld-wal-note 1 "
	cleanFile   = "clean"  // cleanMarker: the log was closed cleanly
	intentFile  = "intent" // intentMarker: a truncation or reset is in progress
	doubtFile   = "doubt"  // Cut: a truncated tail may have been durable
	epochsFile  = "epochs" // Epochs: the history up to the log's current or an earlier start

	newestFile     = "newest" // newestMarker
	fullEpochsFile = "epochs-full"
	maxMarkerBytes = 512 << 10
)

// cleanMarker is the clean-shutdown marker. It records that the log ends at End.
type cleanMarker struct {
	End Position `json:"end"`
	Seq uint64   `json:"seq"`
}

// intentMarker makes a truncation or reset atomic although it changes several files: if recovery
// finds the marker, it redoes the operation.
type intentMarker struct {
	Op  string   `json:"op"`  // intentCut or intentReset
	To  Position `json:"to"`  // the log ends here afterwards
	Seq uint64   `json:"seq"` // cut: the segment that holds To; reset: the new segment
}

const (
	intentCut   = "cut"
	intentReset = "reset"
)

func encodeMarker(v any) ([]byte, error) {
	body, err := json.Marshal(v)
	return fmt.Appendf(nil, "%s%016x\n%s\n", markerMagic, xxhash.Sum64(body), body), err
}

// writeMarker durably writes a marker file and its directory entry.
func (d *directory) writeMarker(name string, v any) error {
	b, err := encodeMarker(v)
	if err != nil {
		return fmt.Errorf("encode marker file %s: %w", name, err)
	}
	tmp := d.join(name + tmpSuffix)
	if err := durable.WriteFile(d.fs, tmp, b); err != nil {
		return err
	}
	if err := d.fs.Rename(tmp, d.join(name)); err != nil {
		return fmt.Errorf("rename %s: %w", tmp, err)
	}
	return d.sync()
}

// removeMarker durably removes a marker. A missing marker is not an error.
func (d *directory) removeMarker(name string) error { return d.remove(name) }

// readMarker decodes a marker into v and reports whether it exists. It returns a *CorruptError if
// the marker is corrupt.
func readMarker(fs vfs.FS, dir, name string, v any) (bool, error) {
	path := fs.PathJoin(dir, name)
	b, err := durable.ReadFile(fs, path, maxMarkerBytes)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if err := decodeMarker(b, v); err != nil {
		return false, &CorruptError{File: path, Expected: "a marker file with a valid checksum", Found: errorDetail(err)}
	}
	return true, nil
}

func decodeMarker(b []byte, v any) error {
	line, body, ok := bytes.Cut(b, []byte("\n"))
	if !ok || !bytes.HasSuffix(body, []byte("\n")) {
		return fmt.Errorf("%d bytes that do not form two complete lines", len(b))
	}
	body = body[:len(body)-1]
	if want := fmt.Sprintf("%s%016x", markerMagic, xxhash.Sum64(body)); string(line) != want {
		return fmt.Errorf("first line %q, not %q", line, want)
	}
	return strictjson.Decode(body, v)
}
