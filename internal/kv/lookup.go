package kv

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/base/largevalue"
	"repld/internal/kv/layout"
)

// lookupPart is how much of an entry a lookup returns.
type lookupPart bool

const (
	withValue    lookupPart = true
	withoutValue lookupPart = false
)

// lookup returns the applied entry of a key, even if it has expired. It is the only function that
// knows the order of the layers from the read cache to Pebble, which the package comment draws. It
// overwrites *buf, and the entry's value points into it.
func (r *stateReader) lookup(in layout.KeyspaceID, key []byte, buf *[]byte, part lookupPart) (e Entry, present bool, err error) {
	s, latest := r.s, r.snap == nil
	if latest {
		if e, present = s.readCache.Get(in, key, (*buf)[:0]); present {
			*buf = e.Value
			return part.of(e), true, nil
		}
	}
	version := s.readCache.Version()
	r.metaRow = layout.AppendKeyRow(r.metaRow[:0], in, key)
	var value []byte
	var buffered bool
	var closer io.Closer = nopCloser{}
	if latest {
		value, present, buffered = s.buffer.get(r.metaRow, (*buf)[:0])
		*buf = value
		if buffered && !present || !buffered && s.keyFilter.DefinitelyAbsent(r.metaRow) {
			return Entry{}, false, nil
		}
	}
	if !buffered {
		r.searched = true
		switch value, closer, err = r.Get(r.metaRow); {
		case errors.Is(err, pebble.ErrNotFound):
			if latest {
				s.recordFalsePositive()
			}
			return Entry{}, false, nil
		case err != nil:
			return Entry{}, false, readError("read key", err)
		}
	}
	if e, err = layout.DecodeMeta(value); err != nil {
		return Entry{}, false, errors.Join(fmt.Errorf("read key %q: %w", r.metaRow[1:], err), closer.Close())
	}
	if part == withValue {
		*buf = largevalue.Append((*buf)[:0], e.Value) // it may already be there, after its header
		e.Value = *buf
	}
	if err := closeRead(closer); err != nil {
		return Entry{}, false, err
	}
	if latest && part == withValue {
		_, key = layout.SplitKeyRow(r.metaRow) // the caller's key may have been in *buf
		s.readCache.Put(in, key, e, version)
	}
	return part.of(e), true, nil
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
