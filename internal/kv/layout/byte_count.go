package layout

import (
	"encoding/binary"
	"fmt"
)

// While a size limit is set, the state counts its bytes in these rows (state version 3):
//
//	07 'o' "eviction" -> uvarint 0 · the limit as JSON
//	07 'o' "usage"    -> uvarint 0 · uvarint total · cursor
//	02 00 id 02       -> uvarint bytes of the other rows of id; absent for 0
//
// The size of a row is the length of its Pebble key and its value, without the head and expiry time
// of a meta row. The total covers all meta rows, and the rows of every ID without a garbage mark.
// Deleting a collection therefore subtracts its size at once.
//
// Data that is older than the limit is counted by a scan in key order. Only rows before the cursor
// are counted, and an empty cursor means all rows. The byte count of an ID that the scan has not
// reached is left over from an earlier limit, and has no meaning.
const (
	SizeLimitSetting = "eviction"
	ByteCountSetting = "usage"
	// EvictionPolicySetting repeats the limit together with its policy, if it has one. Release
	// 0.4.0 would reject that field in SizeLimitSetting. It ignores this row, and evicts at most
	// the listed keys that have a TTL. It may also change the limit, so the row counts only while
	// its other fields match.
	EvictionPolicySetting = "evict-policy"
	// NameBytes is the row that holds the size of a collection.
	NameBytes = 0x02
)

// ByteCount is the value of ByteCountSetting.
type ByteCount struct {
	Bytes  int64
	Cursor string
}

// Complete reports whether the scan has ended.
func (c ByteCount) Complete() bool { return c.Cursor == "" }

// Covers reports whether a row is counted.
func (c ByteCount) Covers(row []byte) bool { return c.Complete() || string(row) < c.Cursor }

// Reached reports whether the NameBytes row of id is maintained.
func (c ByteCount) Reached(id ID) bool { return c.Complete() || c.Covers(AppendRowKey(nil, id, nil)) }

// Encode returns the value of the setting.
func (c ByteCount) Encode() string {
	return string(binary.AppendUvarint(nil, uint64(c.Bytes))) + c.Cursor
}

// DecodeByteCount is the inverse of Encode. It also decodes a NameBytes row, which has no cursor.
func DecodeByteCount(b []byte) (ByteCount, error) {
	total, n := binary.Uvarint(b)
	if n <= 0 || int64(total) < 0 {
		return ByteCount{}, fmt.Errorf("byte count: %w: % x", ErrCorrupt, b)
	}
	return ByteCount{Bytes: int64(total), Cursor: string(b[n:])}, nil
}

// BytesRow returns the Pebble key of the NameBytes row of id.
func BytesRow(id ID) []byte { return AppendRowKey(nil, id, []byte{NameBytes}) }

// RowSize returns the counted size of a row. For a meta row, value is Entry.Value.
func RowSize(row, value []byte) int64 { return int64(len(row) + len(value)) }
