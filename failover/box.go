package failover

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cespare/xxhash/v2"
)

// envelopeHeaderSize is the size of an envelope's header. An envelope is the checksummed container
// in which this package stores a small JSON document. See doc.go for the layout.
const boxHeader = 24

// envelopeMagic identifies the kind of an envelope, so that a token file copied over an epoch file
// is rejected.
type boxMagic [4]byte

var (
	slotMagic    = boxMagic{'R', 'P', 'E', '1'}
	tokenMagic   = boxMagic{'R', 'P', 'T', '1'}
	membersMagic = boxMagic{'R', 'P', 'M', '1'}
	ownerMagic   = boxMagic{'R', 'P', 'O', '1'}
)

// errBadEnvelope marks an envelope that cannot be decoded. It supplies the reason of a
// CorruptError.
var errBox = errors.New("damaged")

// encodeBox returns the stored form of doc.
func encodeBox(magic boxMagic, number uint64, doc []byte) []byte {
	b := make([]byte, boxHeader, boxHeader+len(doc))
	copy(b, magic[:])
	binary.LittleEndian.PutUint32(b[4:], uint32(len(doc)))
	binary.LittleEndian.PutUint64(b[8:], number)
	b = append(b, doc...)
	binary.LittleEndian.PutUint64(b[16:], boxHash(b, len(doc)))
	return b
}

// decodeEnvelope returns the number and the document of the envelope at the start of b. The
// document aliases b. Trailing bytes are ignored, because a slot is larger than its envelope.
//
// The error wraps ErrVersion for another version of the same kind, and errBadEnvelope otherwise.
// The hash is checked before the version, so a corrupt version byte is reported as damage. Later
// versions must keep this header.
func decodeBox(magic boxMagic, b []byte) (number uint64, doc []byte, err error) {
	if len(b) < boxHeader {
		return 0, nil, fmt.Errorf("%w: %d bytes, header needs %d", errBox, len(b), boxHeader)
	}
	found := boxMagic(b[:4])
	if [3]byte(found[:3]) != [3]byte(magic[:3]) {
		return 0, nil, fmt.Errorf("%w: magic %q, expected %q", errBox, found[:], magic[:])
	}
	n := int64(binary.LittleEndian.Uint32(b[4:]))
	if n > int64(len(b)-boxHeader) {
		return 0, nil, fmt.Errorf("%w: length %d in %d bytes", errBox, n, len(b)-boxHeader)
	}
	want, got := binary.LittleEndian.Uint64(b[16:]), boxHash(b, int(n))
	if want != got {
		return 0, nil, fmt.Errorf("%w: hash %016x, expected %016x", errBox, got, want)
	}
	if found != magic {
		return 0, nil, fmt.Errorf("%w: found %q, supported %q", ErrVersion, found[:], magic[:])
	}
	return binary.LittleEndian.Uint64(b[8:]), b[boxHeader : boxHeader+n], nil
}

func boxHash(b []byte, n int) uint64 {
	d := xxhash.New()
	_, _ = d.Write(b[:16]) // a hash never fails to write
	_, _ = d.Write(b[boxHeader : boxHeader+n])
	return d.Sum64()
}
