package kv

import (
	"cmp"
	"fmt"
	"slices"

	"repld/internal/kv/layout"
)

// String reads parts of a string without loading the rest. The zero value is the empty string.
//
// The chunks of a large string change in place, so all reads, including the Lookup, must see the
// same state. An inline string is valid as long as the Entry that it came from.
type String struct {
	ExpireAt int64

	inline []byte
	rows   RowReader
	id     ID // 0 for an inline string
	chunks layout.Chunking
}

// OpenString returns the string of e, which comes from Lookup.
func OpenString(rows RowReader, e Entry) (String, error) {
	if e.Type != TypeLargeString {
		return String{ExpireAt: e.ExpireAt, inline: e.Value}, nil
	}
	chunks, err := layout.DecodeChunking(e.Value)
	return String{ExpireAt: e.ExpireAt, rows: rows, id: e.Rows, chunks: chunks}, err
}

// Len returns the length of the string.
func (s *String) Len() int { return max(len(s.inline), s.chunks.Len) }

// ReadAt fills p with the bytes from offset on. Bytes past the end of the string are zeros.
func (s *String) ReadAt(p []byte, offset int) error {
	clear(p)
	return s.Each(offset, offset+len(p), func(at int, piece []byte) bool {
		copy(p[at-offset:], piece)
		return true
	})
}

// Each calls fn with consecutive pieces of the bytes in [from, to) that the string has, until fn
// returns false. A piece is valid only during the call, and must not be modified.
func (s *String) Each(from, to int, fn func(offset int, piece []byte) bool) error {
	to = min(to, s.Len())
	switch i := from >> s.chunks.Bits; {
	case from >= to:
		return nil
	case s.id == 0:
		fn(from, s.inline[from:to])
		return nil
	case i == (to-1)>>s.chunks.Bits: // a point read is cheaper than an iterator
		chunk, _, err := s.chunk(i)
		if start := i << s.chunks.Bits; err == nil {
			fn(from, padChunk(chunk, to-start)[from-start:to-start])
		}
		return err
	}
	it := s.pieces(s.rows.ScanRows, from, to)
	for it.Next() && fn(from, it.piece) {
		from += len(it.piece)
	}
	return it.Close()
}

// Pieces returns an iterator over the pieces of a large string. It fails at once if the end of the
// string is missing, so that a caller can still reply with an error.
func (s *String) Pieces() (Iterator, error) {
	if _, _, err := s.chunk(s.chunks.Count() - 1); err != nil {
		return nil, err
	}
	return s.pieces(s.rows.ScanRows, 0, s.Len()), nil
}

var errMissingChunks = fmt.Errorf("%w: chunks of a large string are missing; set the key again or delete it", ErrInconsistent)

// chunk returns the row of chunk i, which is valid until the next read.
func (s *String) chunk(i int) (chunk []byte, stored bool, err error) {
	if chunk, stored, err = s.rows.Row(s.id, layout.ChunkName(i)); err != nil {
		return nil, false, err
	}
	if !stored {
		chunk = nil
	}
	return chunk, stored, checkChunk(s.chunks, i, chunk, stored)
}

func checkChunk(c layout.Chunking, i int, chunk []byte, stored bool) error {
	if !c.Fits(i, len(chunk)) || !stored && c.Stored == c.Count() {
		return errMissingChunks
	}
	return nil
}

var zeroChunk [1 << layout.ChunkBitsV2]byte

// padChunk returns chunk with zeros added up to at least n bytes. The result must not be modified.
func padChunk(chunk []byte, n int) []byte {
	switch {
	case len(chunk) >= n:
		return chunk
	case len(chunk) == 0:
		return zeroChunk[:n]
	}
	return slices.Concat(chunk, zeroChunk[:n-len(chunk)])
}

// scanRows is the signature of RowReader.ScanRows.
type scanRows func(id ID, from, to []byte, reverse bool) *RowIterator

// pieceIterator returns a range of a large string, one chunk at a time.
type pieceIterator struct {
	chunks   layout.Chunking
	rows     *RowIterator
	row      int // index of the chunk that rows is on
	from, to int // the bytes that are left
	whole    bool
	found    int // number of rows returned
	piece    []byte
	err      error
}

func (s *String) pieces(scan scanRows, from, to int) *pieceIterator {
	first, last := from>>s.chunks.Bits, (to-1)>>s.chunks.Bits
	rows := scan(s.id, layout.ChunkName(first), layout.ChunkName(last+1), false)
	return &pieceIterator{chunks: s.chunks, rows: rows, row: -1, from: from, to: to, whole: to-from == s.Len()}
}

// Next implements Iterator.
func (p *pieceIterator) Next() bool {
	if p.from >= p.to || p.Err() != nil {
		return false
	}
	i := p.from >> p.chunks.Bits
	if p.row < i {
		if p.row = p.chunks.Count(); p.rows.Next() {
			p.row = layout.ChunkIndex(p.rows.Name())
		}
	}
	var chunk []byte
	if p.row == i {
		chunk = p.rows.Value()
		p.found++
	}
	start := i << p.chunks.Bits
	end := min(p.chunks.ChunkLen(i), p.to-start)
	p.piece, p.from = padChunk(chunk, end)[p.from-start:end], start+end
	p.err = checkChunk(p.chunks, i, chunk, p.row == i)
	if p.whole && p.from == p.to && p.found != p.chunks.Stored {
		p.err = errMissingChunks
	}
	return p.Err() == nil
}

// Key implements Iterator. Pieces have no key.
func (p *pieceIterator) Key() []byte { return nil }

// Entry implements Iterator.
func (p *pieceIterator) Entry() Entry { return Entry{Type: TypeString, Value: p.piece} }

// Err implements Iterator.
func (p *pieceIterator) Err() error { return cmp.Or(p.rows.err, p.err) }

// Close implements Iterator. It also returns Err.
func (p *pieceIterator) Close() error { return cmp.Or(p.rows.Close(), p.err) }

// joinChunks returns the large string e as an ordinary string entry, within the limit of r.
func (scan scanRows) joinChunks(r *stateReader, e Entry) (Entry, error) {
	s, err := OpenString(nil, e)
	if err == nil {
		err = r.reserveValue(s.Len(), 1)
	}
	if err != nil {
		return Entry{}, err
	}
	value := make([]byte, 0, s.Len())
	it := s.pieces(scan, 0, s.Len())
	for it.Next() {
		value = append(value, it.piece...)
	}
	return Entry{Type: TypeString, Value: value, ExpireAt: e.ExpireAt}, it.Close()
}
