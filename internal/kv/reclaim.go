package kv

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// CompactAll compacts the whole state to free the disk space of deleted data, which Pebble
// otherwise keeps until it rewrites those files. It works in key ranges of about room bytes each,
// because the old files of a range remain until the new ones are complete.
func (s *Store) CompactAll(ctx context.Context, room int64) error {
	if err := s.Flush(); err != nil {
		return err
	}
	if err := s.acquire(); err != nil {
		return fmt.Errorf("reclaim: %w", err)
	}
	defer s.refs.release()
	levels, err := s.db.SSTables()
	if err != nil {
		return fmt.Errorf("reclaim: %w", err)
	}
	tables := slices.Concat(levels...)
	slices.SortFunc(tables, func(a, b pebble.SSTableInfo) int { return bytes.Compare(a.Smallest.UserKey, b.Smallest.UserKey) })
	for len(tables) > 0 && ctx.Err() == nil {
		from, to, size, n := tables[0].Smallest.UserKey, tables[0].Largest.UserKey, int64(0), 0
		for n < len(tables) && (n == 0 || size+int64(tables[n].Size) <= room) {
			if last := tables[n].Largest.UserKey; bytes.Compare(last, to) > 0 {
				to = last
			}
			size += int64(tables[n].Size)
			n++
		}
		tables = tables[n:]
		if err := s.compact(ctx, from, append(bytes.Clone(to), 0)); err != nil {
			return fmt.Errorf("reclaim: %w", err)
		}
	}
	return nil
}
