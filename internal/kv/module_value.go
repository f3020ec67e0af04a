package kv

import (
	"fmt"
	"slices"

	"repld/internal/base/chunkpool"
	"repld/internal/base/largevalue"
	"repld/internal/kv/layout"
)

// How module values are written. Readers go by the meta row, and depend on none of these sizes.
const (
	maxInlineModuleBytes = 8 << 10
	// A value that shrinks keeps its chunks down to this size, so that its form does not alternate.
	minChunkedModuleBytes = maxInlineModuleBytes / 2

	minChunkBytes = 1 << 10 // except for the last chunk
	newChunkBytes = 3 << 10 // leaves room to grow
	maxChunkBytes = 4 << 10
)

var errMissingModuleChunks = fmt.Errorf(
	"%w: chunks of a module value are missing; set the key again or delete it", ErrInconsistent)

// AppendModuleValue appends the bytes of a module value to b. Its chunks change in place, so rows
// must show the state that m comes from.
func AppendModuleValue(b []byte, rows RowReader, m layout.ModuleMeta) ([]byte, error) {
	b = append(slices.Grow(b, m.Len()), m.Inline...)
	var name []byte
	var missing error
	for _, c := range m.Chunks { // point reads, because the cache holds only short scans
		name = layout.AppendChunkName(name[:0], c.Number)
		chunk, ok, err := rows.Row(m.Rows, name)
		if err != nil {
			return nil, err
		}
		if !ok || len(chunk) != c.Len {
			missing = errMissingModuleChunks // reading on reveals all misses; see Txn.failRead
		}
		b = append(b, chunk...)
	}
	return b, missing
}

// PutModuleValue sets key to a module value that expires at expireAt (Unix milliseconds, 0 for
// never). The module must be enabled.
func (t *Txn) PutModuleValue(key []byte, module ModuleID, value []byte, expireAt int64) (err error) {
	if !t.Modules().Has(module) {
		return t.fail(fmt.Errorf("%s: %w", module.Name(), ErrModuleDisabled))
	}
	if len(value) <= maxInlineModuleBytes {
		return t.putModuleMeta(key, layout.ModuleMeta{Module: module, Inline: value}, expireAt)
	}
	w := chunkWriter{t: t, key: key, meta: layout.ModuleMeta{Module: module}}
	if w.meta.Rows, err = t.newChunkedID(key); err != nil {
		return err
	}
	if err := w.rewrite(nil, value); err != nil {
		return err
	}
	return t.putModuleMeta(key, w.meta, expireAt)
}

func (t *Txn) putModuleMeta(key []byte, m layout.ModuleMeta, expireAt int64) error {
	const headBytes, chunkBytes = 24, 5 // estimates
	body := m.Append(chunkpool.Get(headBytes + len(m.Inline) + chunkBytes*len(m.Chunks)))
	defer chunkpool.Put(body)
	return t.PutCollection(key, TypeModule, body, expireAt)
}

// Edit replaces the bytes [Start, End) of a value with Text. It has no name of its own, so that a
// package can compute edits without importing this one.
type Edit = struct {
	Start, End int
	Text       []byte
}

// Growth returns the number of bytes by which edits lengthen a value.
func Growth(edits []Edit) (n int) {
	for _, e := range edits {
		n += len(e.Text) - (e.End - e.Start)
	}
	return n
}

// appendEdited appends old[from:to] with edits, which lie in that range.
func appendEdited(b, old []byte, from, to int, edits []Edit) []byte {
	b = slices.Grow(b, to-from+Growth(edits))
	for _, e := range edits {
		b = append(append(b, old[from:e.Start]...), e.Text...)
		from = e.End
	}
	return append(b, old[from:to]...)
}

// EditModuleValue applies sorted, disjoint edits to the value of key, which has the meta row m and
// the bytes old. It writes the meta row, and of the chunks only those around the edits.
func (t *Txn) EditModuleValue(key []byte, m layout.ModuleMeta, old []byte, edits []Edit, expireAt int64) error {
	text := chunkpool.Get(maxInlineModuleBytes)
	defer chunkpool.Put(text)
	if m.Rows == 0 || len(old)+Growth(edits) < minChunkedModuleBytes {
		return t.PutModuleValue(key, m.Module, appendEdited(text, old, 0, len(old), edits), expireAt)
	}
	w := chunkWriter{t: t, key: key, meta: m, old: m.Chunks}
	w.meta.Chunks = make([]layout.Chunk, 0, len(m.Chunks)+1)
	for rest, offset := m.Chunks, 0; len(rest) > 0; {
		run := nextRun(rest, offset, edits)
		if run.edits == 0 {
			w.meta.Chunks = append(w.meta.Chunks, rest[0])
		} else {
			text = appendEdited(text[:0], old, offset, run.end, edits[:run.edits])
			if err := w.rewrite(rest[:run.chunks], text); err != nil {
				return err
			}
		}
		rest, offset, edits = rest[run.chunks:], run.end, edits[run.edits:]
	}
	return t.putModuleMeta(key, w.meta, expireAt)
}

// chunkRun is a number of consecutive chunks, and of the edits within them.
type chunkRun struct {
	chunks, edits int
	end           int // offset in the old value
}

// nextRun returns the shortest run from chunks[0], which begins at offset, that splits no edit and
// leaves no chunk too small. A run without edits has one chunk.
func nextRun(chunks []layout.Chunk, offset int, edits []Edit) chunkRun {
	r := chunkRun{end: offset}
	for growth := 0; ; {
		r.end += chunks[r.chunks].Len
		r.chunks++
		last := r.chunks == len(chunks)
		for r.edits < len(edits) && (last || edits[r.edits].Start < r.end) {
			growth += Growth(edits[r.edits:][:1])
			r.edits++
		}
		if last || r.edits == 0 || (edits[r.edits-1].End <= r.end && r.end-offset+growth >= minChunkBytes) {
			return r
		}
	}
}

// chunkWriter writes the chunks of a module value, and lists them in its new meta row.
type chunkWriter struct {
	t    *Txn
	key  []byte
	meta layout.ModuleMeta
	name []byte

	old   []layout.Chunk // of the previous meta row
	taken map[int]bool   // their numbers; made on first use
	next  int            // no lower number is free
}

// rewrite stores text in place of the replaced chunks.
func (w *chunkWriter) rewrite(replaced []layout.Chunk, text []byte) error {
	count := min(1, len(text))
	if len(text) > maxChunkBytes {
		count = (len(text) + newChunkBytes - 1) / newChunkBytes
		if err := w.t.checkRoom(count, len(text)); err != nil {
			return err
		}
		defer largevalue.BeginProcessing(len(text))()
		w.t.reserveChunks(len(text))
	}
	for i := range count {
		c := layout.Chunk{Len: len(text) / (count - i)}
		if i < len(replaced) {
			c.Number = replaced[i].Number
		} else {
			c.Number = w.freeNumber()
		}
		if err := w.t.SetRow(w.key, w.meta.Rows, w.nameOf(c), text[:c.Len]); err != nil {
			return err
		}
		w.meta.Chunks = append(w.meta.Chunks, c)
		text = text[c.Len:]
	}
	for _, c := range replaced[min(count, len(replaced)):] {
		if err := w.t.DeleteRow(w.key, w.meta.Rows, w.nameOf(c)); err != nil {
			return err
		}
	}
	return nil
}

func (w *chunkWriter) nameOf(c layout.Chunk) []byte {
	w.name = layout.AppendChunkName(w.name[:0], c.Number)
	return w.name
}

// freeNumber returns the lowest unused number, so that the meta row does not grow with its age.
func (w *chunkWriter) freeNumber() int {
	if w.taken == nil {
		w.taken = make(map[int]bool, len(w.old))
		for _, c := range w.old {
			w.taken[c.Number] = true
		}
	}
	for w.taken[w.next] {
		w.next++
	}
	w.next++
	return w.next - 1
}
