package failover

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cespare/xxhash/v2"
)

// envelopeHeaderSize is the size of an envelope's header. An envelope is the checksummed container
// in which this package stores a small JSON document. See doc.go for the layout.
const envelopeHeaderSize = 24

// envelopeMagic identifies the kind of an envelope, so that a token file copied over an epoch file
// is rejected.
type envelopeMagic [4]byte

var (
	slotMagic    = envelopeMagic{'R', 'P', 'E', '1'}
	tokenMagic   = envelopeMagic{'R', 'P', 'T', '1'}
	membersMagic = envelopeMagic{'R', 'P', 'M', '1'}
	intentMagic  = envelopeMagic{'R', 'P', 'I', '1'}
	ownerMagic   = envelopeMagic{'R', 'P', 'O', '1'}
)

// errBadEnvelope marks an envelope that cannot be decoded. It supplies the reason of a
// CorruptError.
var errBadEnvelope = errors.New("damaged")

// encodeEnvelope returns the stored form of doc.
func encodeEnvelope(magic envelopeMagic, number uint64, doc []byte) []byte {
	b := make([]byte, envelopeHeaderSize, envelopeHeaderSize+len(doc))
	copy(b, magic[:])
	binary.LittleEndian.PutUint32(b[4:], uint32(len(doc)))
	binary.LittleEndian.PutUint64(b[8:], number)
	b = append(b, doc...)
	binary.LittleEndian.PutUint64(b[16:], envelopeHash(b, len(doc)))
	return b
}

// decodeEnvelope returns the number and the document of the envelope at the start of b. The
// document aliases b. Trailing bytes are ignored, because a slot is larger than its envelope.
//
// The error wraps ErrVersion for another version of the same kind, and errBadEnvelope otherwise.
// The hash is checked before the version, so a corrupt version byte is reported as damage. Later
// versions must keep this header.
func decodeEnvelope(magic envelopeMagic, b []byte) (number uint64, doc []byte, err error) {
	if len(b) < envelopeHeaderSize {
		return 0, nil, fmt.Errorf("%w: %d bytes, header needs %d", errBadEnvelope, len(b), envelopeHeaderSize)
	}
	found := envelopeMagic(b[:4])
	if [3]byte(found[:3]) != [3]byte(magic[:3]) {
		return 0, nil, fmt.Errorf("%w: magic %q, expected %q", errBadEnvelope, found[:], magic[:])
	}
	n := int64(binary.LittleEndian.Uint32(b[4:]))
	if n > int64(len(b)-envelopeHeaderSize) {
		return 0, nil, fmt.Errorf("%w: length %d in %d bytes", errBadEnvelope, n, len(b)-envelopeHeaderSize)
	}
	want, got := binary.LittleEndian.Uint64(b[16:]), envelopeHash(b, int(n))
	if want != got {
		return 0, nil, fmt.Errorf("%w: hash %016x, expected %016x", errBadEnvelope, got, want)
	}
	if found != magic {
		return 0, nil, fmt.Errorf("%w: found %q, supported %q", ErrVersion, found[:], magic[:])
	}
	return binary.LittleEndian.Uint64(b[8:]), b[envelopeHeaderSize : envelopeHeaderSize+n], nil
}

func envelopeHash(b []byte, n int) uint64 {
	d := xxhash.New()
	_, _ = d.Write(b[:16]) // a hash never fails to write
	_, _ = d.Write(b[envelopeHeaderSize : envelopeHeaderSize+n])
	return d.Sum64()
}
