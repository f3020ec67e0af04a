// Package envelope implements the checksummed container of a small stored document. The comment of
// package failover has its layout.
package envelope

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cespare/xxhash/v2"
)

// HeaderSize is the size of an envelope's header.
const HeaderSize = 24

// Magic identifies the kind of an envelope, so that a file copied over one of another kind is
// rejected. Its last byte is the version.
type Magic [4]byte

var (
	// ErrDamaged marks an envelope that cannot be decoded.
	ErrDamaged = errors.New("damaged")
	// ErrVersion marks an envelope of another version.
	ErrVersion = errors.New("unknown format version")
)

// Encode returns the stored form of doc.
func Encode(magic Magic, number uint64, doc []byte) []byte {
	b := make([]byte, HeaderSize, HeaderSize+len(doc))
	copy(b, magic[:])
	binary.LittleEndian.PutUint32(b[4:], uint32(len(doc)))
	binary.LittleEndian.PutUint64(b[8:], number)
	b = append(b, doc...)
	binary.LittleEndian.PutUint64(b[16:], hash(b, len(doc)))
	return b
}

// Decode returns the number and the document of the envelope at the start of b. The
// document aliases b. Trailing bytes are ignored, because a slot is larger than its envelope.
//
// The error wraps ErrVersion for another version of the same kind, and ErrDamaged otherwise.
// The hash is checked before the version, so a corrupt version byte is reported as damage. Later
// versions must keep this header.
func Decode(magic Magic, b []byte) (number uint64, doc []byte, err error) {
	if len(b) < HeaderSize {
		return 0, nil, fmt.Errorf("%w: %d bytes, header needs %d", ErrDamaged, len(b), HeaderSize)
	}
	found := Magic(b[:4])
	if [3]byte(found[:3]) != [3]byte(magic[:3]) {
		return 0, nil, fmt.Errorf("%w: magic %q, expected %q", ErrDamaged, found[:], magic[:])
	}
	n := int64(binary.LittleEndian.Uint32(b[4:]))
	if n > int64(len(b)-HeaderSize) {
		return 0, nil, fmt.Errorf("%w: length %d in %d bytes", ErrDamaged, n, len(b)-HeaderSize)
	}
	want, got := binary.LittleEndian.Uint64(b[16:]), hash(b, int(n))
	if want != got {
		return 0, nil, fmt.Errorf("%w: hash %016x, expected %016x", ErrDamaged, got, want)
	}
	if found != magic {
		return 0, nil, fmt.Errorf("%w: found %q, supported %q", ErrVersion, found[:], magic[:])
	}
	return binary.LittleEndian.Uint64(b[8:]), b[HeaderSize : HeaderSize+n], nil
}

func hash(b []byte, n int) uint64 {
	d := xxhash.New()
	_, _ = d.Write(b[:16]) // a hash never fails to write
	_, _ = d.Write(b[HeaderSize : HeaderSize+n])
	return d.Sum64()
}
