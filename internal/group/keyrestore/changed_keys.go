package keyrestore

import (
	"context"
	"errors"
	"time"

	"repld/internal/archive"
	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/recovery"
	"repld/wal"
)

// changedKeys is the selected keys that records since the start of a run have changed. They can be
// more than the memory holds, so they are the keys of a scratch state.
type changedKeys struct {
	history  recovery.NodeLog
	selected selection
	at       wal.Position       // the log is read up to here
	own      wal.LSN            // the last record of this attempt, which never returns to its keys
	flushed  [kv.Databases]bool // or swapped

	state *recovery.State
	keys  *kv.Unlogged
}

func (s *Service) openChangedKeys(selected selection, start wal.Position) (*changedKeys, error) {
	o := s.scratchOptions("changed")
	o.MemTableBytes /= 2
	state, err := recovery.Open(o, time.Time{})
	if err != nil {
		return nil, err
	}
	return &changedKeys{
		history: s.o.History, selected: selected, at: start,
		state: state, keys: state.NewUnlogged(s.o.Now()),
	}, nil
}

// follow reads the log up to end, and reports its share of that to report.
func (c *changedKeys) follow(ctx context.Context, end wal.LSN, report func(string, float64)) error {
	first := c.at.LSN
	err := c.history.Frames(ctx, end)(c.at, func(f *wal.Frame) error {
		report("reading the writes since the run began", recovery.Share(c.at.LSN-first, end-first))
		c.at = f.End()
		return c.keys.Write(func(t *kv.Txn) error {
			t.LiftRowLimit()
			return f.Each(func(r wal.Record) error { return c.add(t, r, f.Time) })
		})
	})
	isLost := errors.Is(err, wal.ErrTrimmed) && (c.history.Archived == nil || errors.Is(err, archive.ErrGap))
	if isLost || errors.Is(err, archive.ErrHistory) {
		return notResumable("the writes since the run began are not known: %v", err)
	}
	return err
}

func (c *changedKeys) add(t *kv.Txn, r wal.Record, written time.Time) error {
	if r.LSN == c.own {
		return nil
	}
	changes, err := keychange.DecodeWithOrigin(r, written)
	if err != nil || changes.Conversion || changes.Origin.Expiry {
		return err
	}
	for _, e := range changes.Databases {
		for db := range c.flushed {
			c.flushed[db] = c.flushed[db] || keychange.Name{Database: db}.AffectedBy(e)
		}
	}
	for _, k := range changes.Keys {
		if !c.selected.has(k.Name) {
			continue
		}
		t.SelectDB(k.Database)
		if err := t.Set([]byte(k.Key), nil, 0); err != nil {
			return err
		}
	}
	return nil
}

func (c *changedKeys) has(db int, key []byte) (changed bool, err error) {
	err = c.keys.Try(func(t *kv.Txn) error {
		t.SelectDB(db)
		changed, err = t.Exists(key)
		return err
	})
	return changed, err
}

func errFlushed(db int) error {
	return notResumable("database %d was flushed or swapped since the run began; a FLUSHDB of "+
		"the only database with keys counts for all", db)
}
