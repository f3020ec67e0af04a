package raftstore

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/cespare/xxhash/v2"

	"repld/failover"
	"repld/internal/base/strictjson"
)

const (
	recordMagic  = "RPJ1" // the last byte is the version, up to newestVersion
	recordHeader = 24
	maxRecord    = 16 << 20 // bytes of one document
)

// newestVersion is the version of records that hold a state on a branch, which older programs must
// reject. All other records have version 1.
const newestVersion = '2'

// errRecord marks a record that cannot be decoded.
var errRecord = errors.New("damaged record")

// chainPos is a position in the hash chain, between two records.
type chainPos struct {
	seq  uint64 // sequence number of the preceding record
	hash uint64
}

// encodeRecord encodes the change that follows prev, and returns the position after it.
func encodeRecord(prev chainPos, c journalChange) ([]byte, chainPos, error) {
	doc, err := json.Marshal(c)
	if err != nil || len(doc) > maxRecord {
		return nil, prev, fmt.Errorf("token journal: change of %d bytes: %w", len(doc), errors.Join(err, failover.ErrInvalid))
	}
	b := make([]byte, recordHeader, recordHeader+len(doc))
	copy(b, recordMagic)
	if c.State != nil && len(c.State.Branch) > 0 {
		b[3] = newestVersion
	}
	binary.LittleEndian.PutUint32(b[4:], uint32(len(doc)))
	binary.LittleEndian.PutUint64(b[8:], prev.seq+1)
	b = append(b, doc...)
	next := chainPos{seq: prev.seq + 1, hash: recordHash(prev.hash, b)}
	binary.LittleEndian.PutUint64(b[16:], next.hash)
	return b, next, nil
}

// decodeRecord decodes the record at the start of b, which must follow prev, and returns its
// length. A zero prev means the start of a file, where the record must be a state and may have any
// number. The error is ErrVersion for an intact record of another version.
func decodeRecord(b []byte, prev chainPos) (int, chainPos, journalChange, error) {
	bad := func(format string, args ...any) (int, chainPos, journalChange, error) {
		return 0, prev, journalChange{}, fmt.Errorf("%w: %s", errRecord, fmt.Sprintf(format, args...))
	}
	if len(b) < recordHeader {
		return bad("%d bytes, a header has %d", len(b), recordHeader)
	}
	if string(b[:3]) != recordMagic[:3] {
		return bad("magic %q, expected %q", b[:4], recordMagic)
	}
	n := int64(binary.LittleEndian.Uint32(b[4:]))
	if n > maxRecord || n > int64(len(b)-recordHeader) {
		return bad("length %d in %d bytes", n, len(b)-recordHeader)
	}
	b = b[:recordHeader+n]
	if got, want := binary.LittleEndian.Uint64(b[16:]), recordHash(prev.hash, b); got != want {
		return bad("hash %016x, expected %016x", got, want)
	}
	if b[3] < recordMagic[3] || b[3] > newestVersion {
		return 0, prev, journalChange{}, fmt.Errorf("token journal: %w: found %q, supported %q to %c", failover.ErrVersion, b[:4], recordMagic, newestVersion)
	}
	next := chainPos{seq: binary.LittleEndian.Uint64(b[8:]), hash: binary.LittleEndian.Uint64(b[16:])}
	var c journalChange
	if err := strictjson.Decode(b[recordHeader:], &c); err != nil {
		return bad("document: %v", err)
	}
	if prev == (chainPos{}) {
		if c.State == nil || next.seq == 0 {
			return bad("the file begins with change %d and no state", next.seq)
		}
	} else if next.seq != prev.seq+1 {
		return bad("change %d after %d", next.seq, prev.seq)
	}
	return len(b), next, c, nil
}

// recordHash hashes the record, except for its hash field, chained to the previous record's hash.
func recordHash(prev uint64, b []byte) uint64 {
	d := xxhash.NewWithSeed(prev)
	_, _ = d.Write(b[:16]) // a hash never fails to write
	_, _ = d.Write(b[recordHeader:])
	return d.Sum64()
}
