package kv

import (
	"bytes"
	"context"
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/kv/layout"
)

// KeySize is the size of a key with all its rows, as a size limit counts it.
type KeySize struct {
	Database int
	Key      []byte // valid only during the call that receives it
	Type     Type
	Module   ModuleID // of a TypeModule
	Bytes    int64
	Expires  bool
}

var errEndOfPrefix = errors.New("no further key has the prefix")

// WalkKeySizes calls fn for each key that begins with prefix, ordered by database and key. Expired
// keys that still use space are included. It is throttled like Digest.
func (sn *Snapshot) WalkKeySizes(ctx context.Context, rate int64, prefix []byte, fn func(KeySize)) error {
	mapping, err := readDBMapping(sn.sn)
	if err != nil {
		return err
	}
	pace := newDigester(ctx, rate, sn.busy)
	for db, keyspace := range mapping {
		first := layout.AppendKeyRow(nil, keyspace, prefix)
		err := walkBounded(snapshotOf(sn.sn), &pebble.IterOptions{LowerBound: first}, func(row, value []byte) error {
			if !bytes.HasPrefix(row, first) {
				return errEndOfPrefix
			}
			e, err := layout.DecodeMeta(value)
			var rows int64
			if err == nil && e.Rows != 0 {
				rows, err = sn.measureRows(e.Rows, pace)
			}
			if err != nil {
				return err
			}
			_, key := layout.SplitKeyRow(row)
			fn(KeySize{db, key, e.Type, e.Module(), layout.RowSize(row, e.Value) + rows, e.ExpireAt != 0})
			return pace.count(row, value)
		})
		if err != nil && !errors.Is(err, errEndOfPrefix) {
			return err
		}
	}
	return nil
}

// measureRows returns the size of the rows of a collection and of its consumer groups.
func (sn *Snapshot) measureRows(id ID, pace *digester) (total int64, err error) {
	from, to := layout.AppendRowKey(nil, id, []byte{0}), layout.AppendRowKey(nil, id+1, nil)
	err = walkBounded(snapshotOf(sn.sn), &pebble.IterOptions{LowerBound: from, UpperBound: to}, func(row, value []byte) error {
		switch row[len(from)-1] {
		case layout.NameBytes:
			return nil
		case layout.NameGroup:
			if group, _, _ := layout.SplitID(value); group > id {
				n, err := sn.measureRows(group, pace)
				if err != nil {
					return err
				}
				total += n
			}
		}
		total += layout.RowSize(row, value)
		return pace.count(row, value)
	})
	return total, err
}
