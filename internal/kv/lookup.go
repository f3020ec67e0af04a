package kv

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/base/largevalue"
	"repld/internal/kv/cache"
	"repld/internal/kv/layout"
	"repld/internal/kv/nowait"
	"repld/internal/kv/tables"
)

// lookupPart is how much of an entry a lookup returns.
type lookupPart bool

const (
	withValue    lookupPart = true
	withoutValue lookupPart = false
)

// foundRow is the result of a point read.
type foundRow struct {
	value   []byte
	present bool
	closer  io.Closer // owns value; nil if that is in the caller's buffer
}

func (f foundRow) close() error {
	if f.closer == nil {
		return nil
	}
	return closeRead(f.closer)
}

// lookup returns the applied entry of a key, even if it has expired. It overwrites *buf, and the
// entry's value points into it.
func (r *stateReader) lookup(row []byte, buf *[]byte, part lookupPart) (Entry, bool, error) {
	found, err := r.read(row, buf, part)
	r.effort.add(pointEffort, len(found.value))
	if !found.present {
		return Entry{}, false, err
	}
	e, err := layout.DecodeMeta(found.value)
	if err != nil {
		return Entry{}, false, errors.Join(fmt.Errorf("read key %q: %w", row[1:], err), found.close())
	}
	if part == withValue && found.closer != nil {
		if err := r.reserveValue(len(e.Value), rowCopies); err != nil {
			return Entry{}, false, cmp.Or(found.close(), err)
		}
		*buf = largevalue.Append((*buf)[:0], e.Value)
		e.Value = *buf
	}
	if err := found.close(); err != nil {
		return Entry{}, false, err
	}
	return part.of(e), true, nil
}

// readRow returns the value of a row other than a meta row, in the memory of buf.
func (r *stateReader) readRow(row, buf []byte) (value []byte, ok bool, err error) {
	found, err := r.read(row, &buf, withValue)
	r.effort.add(pointEffort, len(found.value))
	if !found.present {
		return buf[:0], false, err
	}
	if err := r.reserveValue(len(found.value), rowCopies); err != nil {
		return buf[:0], false, cmp.Or(found.close(), err)
	}
	if found.closer != nil {
		buf = append(buf[:0], found.value...)
	}
	return buf, true, found.close()
}

// read reads a row other than a system row. A pinned reader needs its snapshot only for the rows
// that may have changed since.
func (r *stateReader) read(row []byte, buf *[]byte, part lookupPart) (foundRow, error) {
	if r.mustStop() {
		return foundRow{}, r.miss
	}
	if r.snap == nil {
		return r.readLatest(row, buf, part)
	}
	if !r.s.changes.changed(row, r.snapVersion) {
		found, err := r.readLatest(row, buf, part)
		if err != nil || !r.s.changes.changed(row, r.snapVersion) {
			return found, err
		}
		if err := found.close(); err != nil {
			return foundRow{}, err
		}
	}
	return r.readPebble(row)
}

// readLatest is the only function that knows the order of the layers from the read cache to Pebble,
// which the package comment draws.
func (r *stateReader) readLatest(row []byte, buf *[]byte, part lookupPart) (found foundRow, err error) {
	s := r.s
	var known bool
	if *buf, found.present, known = s.readCache.Get(row, (*buf)[:0]); known {
		found.value = *buf
		return found, nil
	}
	version := s.readCache.Version()
	keep := r.mayCache(row) && (part == withValue || !r.hasMetaCache)
	if *buf, found.present, known = s.buffer.get(row, *buf); known {
		found.value = *buf
		keep = keep && found.present
	} else {
		var outcome tables.Outcome
		switch found, outcome = r.readTable(row); outcome {
		case tables.RuledOut:
			return found, nil
		case tables.WouldBlock:
			err = r.recordMiss().addRow(row)
		case tables.Unknown:
			found, err = r.readPebble(row)
		case tables.Absent, tables.Found:
		}
		r.searched = true
		r.effort.add(searchEffort, 0)
	}
	if keep && err == nil {
		s.readCache.Put(row, found.value, found.present, version)
	}
	return found, err
}

// mayCache reports whether what is read next at row may enter the read cache.
func (r *stateReader) mayCache(row []byte) bool {
	return r.snap == nil && cache.Admits(row) && !r.s.buffer.awaitsSweep(row)
}

// readTable reads a row through [tables.Reader].
func (r *stateReader) readTable(row []byte) (found foundRow, outcome tables.Outcome) {
	before := engineOf(r.s).files.Reads()
	nowait.Set(r.nonblocking)
	defer nowait.Set(false)
	found.value, found.closer, outcome = engineOf(r.s).tables.Get(row)
	found.present = outcome == tables.Found
	if outcome == tables.WouldBlock && !engineOf(r.s).files.SeesPageCache() {
		outcome = tables.Unknown // only the block cache can serve nonblocking reads
	}
	if outcome != tables.RuledOut && outcome != tables.Unknown {
		r.s.pacer.RecordRead()
		r.recordTableReads(before)
	}
	return found, outcome
}

func (r *stateReader) readPebble(row []byte) (foundRow, error) {
	value, closer, err := r.Get(row)
	switch {
	case errors.Is(err, pebble.ErrNotFound):
		return foundRow{}, nil
	case err != nil:
		return foundRow{}, readError("read row", err)
	case len(value) == 0: // if Pebble could not load the value, only Close reports that
		if err := closeRead(closer); err != nil {
			return foundRow{}, err
		}
		closer = nopCloser{}
	}
	return foundRow{value: value, present: true, closer: closer}, nil
}

func (p lookupPart) of(e Entry) Entry {
	if p == withValue {
		e.Value = slices.Clip(e.Value)
	} else {
		e.Value = nil
	}
	return e
}

// nopCloser is an io.Closer that does nothing.
type nopCloser struct{}

// Close implements io.Closer.
func (nopCloser) Close() error { return nil }

func closeRead(c io.Closer) error {
	if err := c.Close(); err != nil {
		return readError("read key", err)
	}
	return nil
}
