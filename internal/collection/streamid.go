package collection

import (
	"cmp"
	"encoding/binary"
	"math"
	"strconv"
)

// StreamID names an entry of a stream: a time, and a number within its millisecond.
type StreamID struct{ Ms, Seq uint64 }

// LastStreamID is the highest there is.
var LastStreamID = StreamID{math.MaxUint64, math.MaxUint64}

// Compare orders ids.
func (a StreamID) Compare(b StreamID) int {
	return cmp.Or(cmp.Compare(a.Ms, b.Ms), cmp.Compare(a.Seq, b.Seq))
}

// IsZero reports whether the id is 0-0, which no entry has.
func (a StreamID) IsZero() bool { return a == StreamID{} }

// Next is the id behind a; false if a is the last one.
func (a StreamID) Next() (StreamID, bool) {
	if a.Seq++; a.Seq == 0 {
		a.Ms++
	}
	return a, !a.IsZero()
}

// Previous is the id before a; false if a is the first one.
func (a StreamID) Previous() (StreamID, bool) {
	if a.IsZero() {
		return a, false
	}
	if a.Seq--; a.Seq == math.MaxUint64 {
		a.Ms--
	}
	return a, true
}

// AppendText appends the id as clients know it.
func (a StreamID) AppendText(b []byte) []byte {
	b = strconv.AppendUint(b, a.Ms, 10)
	return strconv.AppendUint(append(b, '-'), a.Seq, 10)
}

// String is the id as clients know it.
func (a StreamID) String() string { return string(a.AppendText(nil)) }

// streamIDLen is the length of an id in rows, where ids sort as they do.
const streamIDLen = 16

func (a StreamID) appendRow(b []byte) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, a.Ms), a.Seq)
}

// streamIDOf reads the id that b begins with.
func streamIDOf(b []byte) StreamID {
	return StreamID{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}
}
