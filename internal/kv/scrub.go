package kv

import (
	"context"
	"errors"
	"fmt"
	iofs "io/fs"
)

// Scrub verifies the checksum of every block in every table of the open state, including blocks
// that no read would touch. It calls pace with the size of each table before reading it; pace may
// block. Tables that a compaction removes meanwhile are skipped. Scrub returns ErrCorrupt for the
// first damaged table, or the error from pace or ctx.
func (s *Store) Scrub(ctx context.Context, pace func(context.Context, int) error) error {
	if err := s.acquire(); err != nil {
		return fmt.Errorf("scrub: %w", err)
	}
	v := verifier{ctx: ctx, fs: s.o.FS, dir: s.o.Dir, db: engineOf(s).db}
	tables, err := v.listTables()
	s.release() // the files are read directly, so a long scrub blocks nothing
	if err != nil {
		return fmt.Errorf("scrub: %w", err)
	}
	for _, t := range tables {
		if err := pace(ctx, int(t.size)); err != nil {
			return err
		}
		switch err := v.checkTable(t.name); {
		case err == nil, errors.Is(err, iofs.ErrNotExist):
		case ctx.Err() != nil:
			return ctx.Err()
		default:
			return readError("scrub "+t.name, err)
		}
	}
	return nil
}
