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
	b, err = stripFooter(b)
	r := &reader{b: b}
	for err == nil && len(r.b) > 0 {
		if r.u8() != typeLibrary {
			r.fail()
		}
		sources, err = append(sources, r.readString()), r.err
	}
	return sources, err
}

// stripFooter verifies the version and checksum at the end of b and returns b without them.
func stripFooter(b []byte) ([]byte, error) {
	if len(b) < footerLen {
		return nil, ErrChecksum
	}
	foot := b[len(b)-footerLen:]
	if !supportedVersion(foot) || binary.LittleEndian.Uint64(foot[2:]) != crcSum(b[:len(b)-8]) {
		return nil, ErrChecksum
	}
	return b[:len(b)-footerLen], nil
}
