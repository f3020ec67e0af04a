package rdb

import "encoding/binary"

// typeLibrary stands before the source of each library of functions.
const typeLibrary = 245

// EncodeLibraries returns the sources of libraries as FUNCTION DUMP does. Redis from 7.0 on reads it.
func EncodeLibraries(sources [][]byte) []byte {
	var b []byte
	for _, source := range sources {
		b = appendText(append(b, typeLibrary), source)
	}
	b = binary.LittleEndian.AppendUint16(b, version2)
	return binary.LittleEndian.AppendUint64(b, sum(b))
}

// DecodeLibraries reads what FUNCTION DUMP has returned, here or in Redis.
func DecodeLibraries(b []byte) (sources [][]byte, err error) {
	b, err = checked(b)
	r := &reader{b: b}
	for err == nil && len(r.b) > 0 {
		if r.u8() != typeLibrary {
			r.fail()
		}
		sources, err = append(sources, r.text()), r.err
	}
	return sources, err
}

// checked returns b without its foot, if that is right.
func checked(b []byte) ([]byte, error) {
	if len(b) < footLen {
		return nil, ErrChecksum
	}
	foot := b[len(b)-footLen:]
	if !known(foot) || binary.LittleEndian.Uint64(foot[2:]) != sum(b[:len(b)-8]) {
		return nil, ErrChecksum
	}
	return b[:len(b)-footLen], nil
}
