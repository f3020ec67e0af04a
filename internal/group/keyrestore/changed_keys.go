package keyrestore

import (
	"cmp"
	"context"
	"errors"
	"time"

	"repld/internal/archive"
	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/internal/recovery"
	"repld/wal"
)

// sinceStart is what the records since the start of a run have done to a key. They are read before
// the earlier ones, so it does not depend on the [fate].
type sinceStart struct {
	Changed  bool
	Returned bool // an earlier attempt has written it
	Expired  bool // before any other change
	Losses   losses
	LostAt   wal.LSN // the first record with one of them
}

func (s *sinceStart) add(c change, origin layout.Origin, run layout.RestoreSource) {
	if origin.Expiry {
		s.Expired = s.Expired || !s.Changed
		return
	}
	s.Changed = true
	s.Returned = s.Returned || origin.Restored == run
	if c.loss != 0 {
		s.Losses |= c.loss &^ mayBeTaken
		s.LostAt = cmp.Or(s.LostAt, c.lsn)
	}
}

// changedKeys marks the selected keys that records since the start of a run have changed.
type changedKeys struct {
	history recovery.NodeLog
	fates   *tracer // only for its rule and its selection
	marks   *marks
	at      wal.Position       // the log is read up to here
	own     wal.LSN            // this attempt's last record, to whose keys it never returns
	flushed [kv.Databases]bool // or swapped
}

// follow reads the log up to end, and reports its share of that to report.
func (c *changedKeys) follow(ctx context.Context, end wal.LSN, report func(string, float64)) error {
	first := c.at.LSN
	err := c.history.Frames(ctx, end)(c.at, func(f *wal.Frame) error {
		report("reading the writes since the run began", recovery.Share(c.at.LSN-first, end-first))
		c.at = f.End()
		return f.Each(func(r wal.Record) error { return c.add(r, f.Time) })
	})
	isLost := errors.Is(err, wal.ErrTrimmed) && (c.history.Archived == nil || errors.Is(err, archive.ErrGap))
	if isLost || errors.Is(err, archive.ErrHistory) {
		return notResumable("the writes since the run began are not known: %v", err)
	}
	return err
}

func (c *changedKeys) add(r wal.Record, written time.Time) error {
	if r.LSN == c.own {
		return nil
	}
	changes, err := keychange.DecodeWithOrigin(r, written)
	if err != nil || changes.Conversion {
		return err
	}
	for _, e := range changes.Databases {
		for db := range c.flushed {
			c.flushed[db] = c.flushed[db] || keychange.Name{Database: db}.AffectedBy(e)
		}
	}
	for _, k := range changes.Keys {
		if !c.fates.selected.has(k.Name) || (changes.Origin.Expiry && !k.Deleted) {
			continue
		}
		change := c.fates.changeOf(r.LSN, k, changes.Origin)
		err := c.marks.update(k.Name, func(m *mark) { m.Since.add(change, changes.Origin, c.fates.source) })
		if err != nil {
			return err
		}
	}
	return nil
}

func errFlushed(db int) error {
	return notResumable("database %d was flushed or swapped since the run began; a FLUSHDB of "+
		"the only database with keys counts for all", db)
}
