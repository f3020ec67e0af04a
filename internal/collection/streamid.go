package collection

import (
	"cmp"
	"encoding/binary"
	"math"
	"strconv"
)

// StreamID identifies a stream entry by a time in milliseconds and a sequence number.
type StreamID struct{ Ms, Seq uint64 }

// LastStreamID is the maximum ID.
var LastStreamID = StreamID{math.MaxUint64, math.MaxUint64}

// Compare orders ids.
func (a StreamID) Compare(b StreamID) int {
	return cmp.Or(cmp.Compare(a.Ms, b.Ms), cmp.Compare(a.Seq, b.Seq))
}

// IsZero reports whether the id is 0-0, which no entry has.
func (a StreamID) IsZero() bool { return a == StreamID{} }

// Next returns the ID after a, or false if a is the maximum.
func (a StreamID) Next() (StreamID, bool) {
	if a.Seq++; a.Seq == 0 {
		a.Ms++
	}
	return a, !a.IsZero()
}

// Previous returns the ID before a, or false if a is 0-0.
func (a StreamID) Previous() (StreamID, bool) {
	if a.IsZero() {
		return a, false
	}
	if a.Seq--; a.Seq == math.MaxUint64 {
		a.Ms--
	}
	return a, true
}

// AppendText appends the ID in the form "ms-seq".
func (a StreamID) AppendText(b []byte) []byte {
	b = strconv.AppendUint(b, a.Ms, 10)
	return strconv.AppendUint(append(b, '-'), a.Seq, 10)
}

// String returns the ID in the form "ms-seq".
func (a StreamID) String() string { return string(a.AppendText(nil)) }

// streamIDLen is the length of an ID in its order-preserving row encoding.
const streamIDLen = 16

func (a StreamID) appendToRowName(b []byte) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, a.Ms), a.Seq)
}

// streamIDOf reads the id that b begins with.
func streamIDOf(b []byte) StreamID {
	return StreamID{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}
}
