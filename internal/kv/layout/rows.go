package layout

import (
	"encoding/binary"
	"fmt"

	"repld/internal/base/largevalue"
	"repld/wal"
)

// RowClass is the class of a row: the first byte of its Pebble key.
type RowClass uint8

const (
	// RowSystem rows describe the state itself.
	RowSystem RowClass = 0x00
	// RowKey rows are the meta rows of user keys.
	RowKey RowClass = 0x01
	// RowCollection rows hold elements of collections.
	RowCollection RowClass = 0x02
	// RowExpiry rows are the expiry index.
	RowExpiry RowClass = 0x03
	// RowResult rows hold the results of idempotent writes.
	RowResult RowClass = 0x04
	// RowResultExpiry rows are the expiry index for RowResult rows.
	RowResultExpiry RowClass = 0x05
	// RowGarbage rows mark collections that no key refers to.
	RowGarbage RowClass = 0x06
	// RowScript rows are scripts that clients have run.
	RowScript RowClass = 0x07
	// RowOtherKey and RowOtherExpiry are RowKey and RowExpiry for keyspaces other than 0.
	RowOtherKey    RowClass = 0x10
	RowOtherExpiry RowClass = 0x11
	// RowFieldExpiry rows index the hashes that have field TTLs.
	RowFieldExpiry RowClass = 0x12
)

// String returns the name that dumps use.
func (r RowClass) String() string {
	switch r {
	case RowSystem:
		return "system"
	case RowKey, RowOtherKey:
		return "key"
	case RowCollection:
		return "collection"
	case RowExpiry, RowOtherExpiry:
		return "expiry"
	case RowResult:
		return "once"
	case RowResultExpiry:
		return "once-expiry"
	case RowGarbage:
		return "garbage"
	case RowScript:
		return "script"
	case RowFieldExpiry:
		return "field-expiry"
	}
	return fmt.Sprintf("row-%02x", uint8(r))
}

const (
	PositionRow = "\x00p"
	CountRow    = "\x00n" // followed by the keyspace ID, unless that is 0
	MappingRow  = "\x00d"
	clearFrom   = "\x01" // start of the range that Clear deletes
	clearTo     = "\x04" // exclusive end of that range

	PositionVersion = 1
	// PositionVersion2 is used from the first KindEffects2 record on, so that an older version
	// rejects the state instead of serving part of it.
	PositionVersion2 = 2
	// PositionVersion3 is used from the record that writes VersionRow on.
	PositionVersion3 = 3
	// PositionVersion4 adds removed ranges; see NameRemoved.
	PositionVersion4 = 4
	// PositionVersion5 adds long members and module values; see MaxShortMember and TypeModule.
	PositionVersion5 = 5
	// PositionVersion6 adds saved replies that a link overwrites; see Result.Request.
	PositionVersion6 = 6
	// LatestVersion is the highest state version that this program knows.
	LatestVersion = PositionVersion6

	PositionLen = 1 + 3*8
	countLen    = 8
	ExpiryHead  = 1 + 8 // class and expireAt
)

func AppendPosition(b []byte, p wal.Position, version byte) []byte {
	b = append(b, version)
	b = binary.BigEndian.AppendUint64(b, uint64(p.Epoch))
	b = binary.BigEndian.AppendUint64(b, uint64(p.LSN))
	return binary.BigEndian.AppendUint64(b, uint64(p.Hash))
}

func DecodePosition(b []byte) (wal.Position, error) {
	if len(b) > 0 && (b[0] == 0 || b[0] > LatestVersion) {
		return wal.Position{}, fmt.Errorf("applied position: %w: version %d, known %d", ErrVersion, b[0], LatestVersion)
	}
	if len(b) != PositionLen {
		return wal.Position{}, fmt.Errorf("applied position: %w: %d bytes, want %d", ErrCorrupt, len(b), PositionLen)
	}
	return wal.Position{
		Epoch: wal.Epoch(binary.BigEndian.Uint64(b[1:])),
		LSN:   wal.LSN(binary.BigEndian.Uint64(b[9:])),
		Hash:  wal.Hash(binary.BigEndian.Uint64(b[17:])),
	}, nil
}

func DecodeKeyCount(b []byte) (int64, error) {
	if len(b) != countLen || b[0]&0x80 != 0 {
		return 0, fmt.Errorf("number of keys: %w: % x", ErrCorrupt, b)
	}
	return int64(binary.BigEndian.Uint64(b)), nil
}

// SplitExpiryRow splits an expiry index key into the time and the name of the expiring item. row
// must have at least ExpiryHead bytes.
func SplitExpiryRow(row []byte) (expireAt int64, name []byte) {
	return int64(binary.BigEndian.Uint64(row[1:])), row[ExpiryHead:]
}

// metaLen is the encoded length of a meta row's value.
func metaLen(value []byte, expireAt int64) int {
	return 1 + uvarintLen(uint64(expireAt)) + len(value)
}

// AppendMeta appends a meta row's value.
func AppendMeta(b []byte, typ Type, value []byte, expireAt int64) []byte {
	b = append(b, byte(typ))
	b = binary.AppendUvarint(b, uint64(expireAt))
	return largevalue.Append(b, value)
}

// DecodeMeta decodes the value of a meta row. Entry.Value aliases b, with its capacity clipped so
// that an append copies.
func DecodeMeta(b []byte) (Entry, error) {
	if len(b) < 2 {
		return Entry{}, fmt.Errorf("meta row: %w: %d bytes", ErrCorrupt, len(b))
	}
	typ := Type(b[0])
	if typ < TypeString || typ > MaxType {
		return Entry{}, fmt.Errorf("meta row: %w: head %02x", ErrVersion, b[0])
	}
	at, n := binary.Uvarint(b[1:])
	if n <= 0 || at > 1<<63-1 {
		return Entry{}, fmt.Errorf("meta row: %w: bad expiry", ErrCorrupt)
	}
	v := b[1+n:]
	e := Entry{Type: typ, Value: v[:len(v):len(v)], ExpireAt: int64(at)}
	if typ != TypeString {
		if err := e.ParseCollectionHeader(v); err != nil {
			return Entry{}, err
		}
	}
	return e, nil
}

func uvarintLen(v uint64) int {
	n := 1
	for v >= 0x80 {
		v >>= 7
		n++
	}
	return n
}

// MaxKeyBytes is the longest user key.
const MaxKeyBytes = 64 << 10
