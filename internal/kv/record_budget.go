package kv

import (
	"fmt"

	"repld/internal/base/membudget"
	"repld/internal/base/writelimit"
	"repld/internal/kv/layout"
)

// DefaultMaxRecordRows is the default of [Options.MaxRecordRows].
const DefaultMaxRecordRows = 1_000_000

// ReserveRows fails the record with ErrTooLarge unless it can write n more rows. A command that
// knows its size calls it first, so that a refusal costs neither time nor memory.
func (t *Txn) ReserveRows(n int) error { return t.checkRoom(n, 0) }

// ReserveBytes is like ReserveRows, for n more bytes.
func (t *Txn) ReserveBytes(n int) error { return t.checkRoom(0, n) }

// LiftRowLimit exempts the record from [Options.MaxRecordRows]. It is for a write that another
// server has acknowledged, which cannot be split or refused.
func (t *Txn) LiftRowLimit() { t.unlimited = true }

// The peak memory of a record, from its evaluation until Pebble has it, as measured with large
// MSET, HSET, RPUSH and ZUNIONSTORE commands. The request has its own charge, and the reserve of
// the budget covers garbage.
const (
	memoryPerRow  = 384
	memoryPerByte = 3 // the payload, the frame, and its uncompressed form in the log or for Pebble
)

// largeRecordMemory is the memory above which a record also uses that of the empty cache.
const largeRecordMemory = 4 << 20

// LimitMemory has reserve called with the estimated memory of the whole record before it grows. An
// error of reserve fails the record. nil, with which each record begins, means no limit.
func (t *Txn) LimitMemory(reserve func(bytes int) error) {
	t.reserve = reserve
	t.loan = cacheLoan{}
}

func (t *Txn) reserveMemory(rows, bytes int) error {
	if t.reserve == nil || t.unlimited {
		return nil
	}
	n := memoryPerRow*(t.changedRowCount()+rows) + memoryPerByte*(t.payload.Len()+bytes)
	if n > largeRecordMemory {
		n = t.loan.charge(t.q.s, n)
	}
	if err := t.reserve(n); err != nil {
		return t.fail(err)
	}
	return nil
}

// cacheLoan is the memory that a large record takes from the read cache.
type cacheLoan struct {
	chargedShare float64 // 0 until the record is large
	// releaseAt is the charge at which the cache is emptied, because the record might otherwise be
	// refused. It is 0 afterwards.
	releaseAt int
}

// charge returns the part of a large record's n bytes that counts as working memory.
func (l *cacheLoan) charge(s *Store, n int) int {
	if l.chargedShare == 0 {
		u := s.o.Memory.Usage()
		l.chargedShare = chargedShare(u, s.readCache.Untouched())
		l.releaseAt = int(u.Working / 2)
	}
	charged := largeRecordMemory + int(float64(n-largeRecordMemory)*l.chargedShare)
	// A record that cannot fit in any case must not cost the other clients their cache.
	hopeless := int64(n) > 2*int64(l.releaseAt)+s.o.CacheBytes
	if l.releaseAt == 0 || charged < l.releaseAt || hopeless {
		return charged
	}
	s.readCache.Release()
	*l = cacheLoan{chargedShare: chargedShare(s.o.Memory.Usage(), s.readCache.Untouched())}
	return l.charge(s, n)
}

// chargedShare returns the share of a large record that counts as working memory. The rest takes
// the place of the untouched bytes of the cache. As each record is divided in the same proportion,
// all of them together cannot take more than those.
func chargedShare(u membudget.Usage, untouched int64) float64 {
	overcommitted := u.Reserve + u.Caches + u.Working - u.Total
	if u.Total == 0 || untouched <= overcommitted {
		return 1
	}
	return float64(u.Working) / float64(u.Working+untouched-overcommitted)
}

// checkRoom enforces the memory budget of a record (R27). Until the record is applied, each of its
// rows is in several trees and buffers, so its memory depends on both its rows and its bytes.
func (t *Txn) checkRoom(rows, bytes int) error {
	t.compactIfWasteful()
	o := &t.q.s.o
	switch {
	case t.err != nil:
		return t.err
	case t.payload.Len()+bytes > o.MaxRecordBytes:
		return t.fail(writelimit.RecordBytes.Mark(
			fmt.Errorf("record of at least %d bytes: %w: limit %d", t.payload.Len()+bytes, ErrTooLarge, o.MaxRecordBytes)))
	case t.unlimited || rows <= o.MaxRecordRows-t.changedRowCount():
		return t.reserveMemory(rows, bytes)
	}
	advice := "split it, or raise limits.write_rows"
	if t.version < layout.PositionVersion4 {
		advice += "; after replctl upgrade finalize, removing a range needs few rows"
	}
	return t.fail(writelimit.RecordRows.Mark(
		fmt.Errorf("write of more than %d rows: %w. Nothing was done: %s", o.MaxRecordRows, ErrTooLarge, advice)))
}

// changedRowCount counts each key and each row of a collection once, however often it is written.
func (t *Txn) changedRowCount() int {
	if t.rows == nil {
		return len(t.changes)
	}
	return len(t.changes) + t.rows.Len()
}
