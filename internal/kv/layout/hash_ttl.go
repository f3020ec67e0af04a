package layout

import (
	"encoding/binary"
	"fmt"
)

// decodeFieldExpiry decodes the time before which no field of a hash expires. It follows the field
// count.
func decodeFieldExpiry(b []byte) (int64, error) {
	_, n := binary.Uvarint(b)
	if n <= 0 || len(b) < n+8 || b[n]&0x80 != 0 {
		return 0, fmt.Errorf("meta row of a hash: %w: field expiry time is missing", ErrCorrupt)
	}
	return int64(binary.BigEndian.Uint64(b[n:])), nil
}

// AppendFieldExpiry appends the Pebble key of a hash's row in the field expiry index. All keyspaces
// share this index.
func AppendFieldExpiry(b []byte, at int64, row []byte) []byte {
	s, key := SplitKeyRow(row)
	b = append(b, byte(RowFieldExpiry))
	b = binary.BigEndian.AppendUint64(b, uint64(at))
	return append(append(b, byte(s)), key...)
}

// MoveFieldExpiry updates the field expiry index when the time in a meta row changes. A time of 0
// means no index row.
func (p *Payload) MoveFieldExpiry(row []byte, oldAt, newAt int64) {
	if oldAt == newAt {
		return
	}
	if oldAt != 0 {
		p.DeleteRow(AppendFieldExpiry(nil, oldAt, row))
	}
	if newAt != 0 {
		p.SetRow(AppendFieldExpiry(nil, newAt, row), nil)
	}
}

func (op Operation) checkFieldExpiry() error {
	if n := len(op.Key); n <= ExpiryHead || n > ExpiryHead+1+MaxKeyBytes || op.Key[1]&0x80 != 0 || op.Key[ExpiryHead] >= Keyspaces || len(op.Value) > 0 {
		return badEffects("invalid row in the field expiry index")
	}
	return nil
}
