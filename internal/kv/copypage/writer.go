package copypage

import (
	"encoding/binary"

	"repld/internal/base/largevalue"
)

// Writer encodes operations. The zero value is an empty page.
type Writer struct {
	buf      []byte
	count    int
	selected bool
	place    Place // owns its slices
}

// Add appends op, after a selection of its place if necessary. It retains no slice of op.
func (w *Writer) Add(op Op) {
	if op.Code.hasPlace() {
		w.selectPlace(op.Place)
	}
	w.encode(op)
	w.count++
}

// Bytes returns the page. It is valid until the next call of Truncate or Reset.
func (w *Writer) Bytes() []byte { return w.buf }

// Count returns the number of calls of Add since the last Reset.
func (w *Writer) Count() int { return w.count }

// Truncate discards the bytes written so far. Those that follow continue the same page.
func (w *Writer) Truncate() { w.buf = w.buf[:0] }

// Reset starts a new page.
func (w *Writer) Reset() { w.buf, w.count, w.selected = w.buf[:0], 0, false }

func (w *Writer) selectPlace(p Place) {
	if !w.selected || !w.place.hasKeyOf(p) || w.place.InGroup && !p.InGroup {
		w.encode(Op{Code: selectKey, Place: p, Name: p.Key})
		w.selected, w.place.InGroup = true, false
		w.place.Database, w.place.Key = p.Database, append(w.place.Key[:0], p.Key...)
	}
	if !w.place.Equal(p) {
		w.encode(Op{Code: selectGroup, Name: p.Group})
		w.place.InGroup, w.place.Group = true, append(w.place.Group[:0], p.Group...)
	}
}

func (w *Writer) encode(op Op) {
	b := append(w.buf, byte(op.Code))
	switch op.Code {
	case selectKey:
		b = append(b, byte(op.Place.Database))
	case Put:
		b = binary.AppendUvarint(append(b, flag(op.Whole), byte(op.Type)), uint64(op.ExpireAt))
	case Script:
		b = append(b, flag(op.Permanent))
	default:
	}
	if op.Code.hasName() {
		b = appendBytes(b, op.Name)
	}
	if op.Code.hasValue() {
		b = appendBytes(b, op.Value)
	}
	w.buf = b
}

func appendBytes(b, s []byte) []byte {
	return largevalue.Append(binary.AppendUvarint(b, uint64(len(s))), s)
}

func flag(set bool) byte {
	if set {
		return 1
	}
	return 0
}
