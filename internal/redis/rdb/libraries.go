package rdb

import "encoding/binary"

// typeLibrary is the opcode that precedes the source code of a function library.
const typeLibrary = 245

// EncodeLibraries encodes library sources as a FUNCTION DUMP payload, which Redis 7.0 and later can
// read.
func EncodeLibraries(sources [][]byte) []byte {
	var b []byte
	for _, source := range sources {
		b = appendText(append(b, typeLibrary), source)
	}
	b = binary.LittleEndian.AppendUint16(b, versionRedis7)
	return binary.LittleEndian.AppendUint64(b, crcSum(b))
}

// DecodeLibraries decodes a FUNCTION DUMP payload from repld or Redis.
func DecodeLibraries(b []byte) (sources [][]byte, err error) {
	r, err := openPayload(b)
	for err == nil && len(r.b) > 0 {
		if r.u8() != typeLibrary {
			r.fail()
		}
		sources, err = append(sources, r.readString()), r.err
	}
	return sources, err
}
