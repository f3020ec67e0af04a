package kv

import (
	"context"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"repld/internal/base/ratelimit"
	"repld/internal/base/slots"
	"repld/internal/kv/copypage"
	"repld/internal/kv/layout"
	"repld/wal"
)

// SlotDigests returns the digests of the selected slots that have keys, in order. It reads at
// the rate of limiter, which may change meanwhile, or be nil.
//
// The hash of a key is the xxhash64 of the operations that copy it whole; see package copypage. It
// therefore covers the encoding of the value, but no ID, keyspace, expiry index or byte count.
func (sn *Snapshot) SlotDigests(ctx context.Context, limiter *ratelimit.Limiter, f CopyFilter) ([]SlotDigest, error) {
	source, err := newCopySource(sn, f)
	if err != nil {
		return nil, fmt.Errorf("digests of slots: %w", err)
	}
	d := slotDigester{source: source, pace: newDigester(ctx, 0, nil), hash: xxhash.New(), digests: make([]SlotDigest, slots.Count)}
	if limiter != nil {
		d.pace.limiter = limiter
	}
	for _, keyspace := range source.keyspaces {
		if err := source.rows.walkRange(keyspaceRange(keyspace), d.addKey); err != nil {
			return nil, fmt.Errorf("digests of slots at %s: %w", sn.pos, err)
		}
	}
	return slices.DeleteFunc(d.digests, func(s SlotDigest) bool { return s.Keys == 0 }), nil
}

// slotDigester adds the hashes of keys to the digests of their slots.
type slotDigester struct {
	source  *copySource
	pace    *digester
	digests []SlotDigest // by slot

	// Of the current key.
	ops  copypage.Writer
	hash *xxhash.Digest
}

func (d *slotDigester) addKey(row, value []byte) error {
	place, selected := d.source.placeOf(row)
	if !selected {
		return d.pace.count(row, value)
	}
	e, err := layout.DecodeMeta(value)
	if err != nil {
		return err
	}
	d.ops.Reset()
	d.hash.Reset()
	if err = d.addOp(putOp(place, e, true)); err == nil && e.Rows != 0 {
		err = d.source.walkKeyRows(KeyCursor{Row: row, ID: e.Rows}, e.Type, d.addOp)
	}
	digest := &d.digests[slots.Of(place.Key)]
	digest.Slot = slots.Of(place.Key)
	digest.Keys++
	digest.Sum += wal.Hash(d.hash.Sum64())
	return err
}

func (d *slotDigester) addOp(op copypage.Op) error {
	defer d.ops.Truncate()
	d.ops.Add(op)
	_, _ = d.hash.Write(d.ops.Bytes()) // it cannot fail
	return d.pace.count(nil, d.ops.Bytes())
}
