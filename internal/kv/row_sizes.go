package kv

import "github.com/cespare/xxhash/v2"

const (
	// RememberedRows is the number of rows that a [RowSizes] holds.
	RememberedRows = 8
	// rememberedCollections makes an Evaluator's table 72 KiB.
	rememberedCollections = 1024
)

// RowSizes remembers the sizes of the latest and the largest rows that were set for a collection.
// It is only a hint: it is not stored, and a discarded record does not undo its changes.
type RowSizes struct {
	id   ID
	rows [RememberedRows]rowSize
}

type rowSize struct{ nameHash, bytes uint32 }

// RowSizes returns the hint for a collection. A call for another collection may displace it.
func (t *Txn) RowSizes(id ID) *RowSizes {
	s := &t.q.rowSizes[id%rememberedCollections]
	if s.id != id {
		*s = RowSizes{id: id}
	}
	return s
}

// Set remembers the size of a row, in place of the smallest one.
func (s *RowSizes) Set(name []byte, bytes int) {
	hash := uint32(xxhash.Sum64(name))
	at := 0
	for i, r := range &s.rows {
		if r.nameHash == hash {
			at = i
			break
		}
		if r.bytes < s.rows[at].bytes {
			at = i
		}
	}
	s.rows[at] = rowSize{hash, uint32(bytes)}
}

// Delete forgets a row.
func (s *RowSizes) Delete(name []byte) {
	hash := uint32(xxhash.Sum64(name))
	for i, r := range &s.rows {
		if r.nameHash == hash {
			s.rows[i] = rowSize{}
		}
	}
}

// Reset forgets all rows.
func (s *RowSizes) Reset() { clear(s.rows[:]) }

// Total returns the number and the size of the remembered rows.
func (s *RowSizes) Total() (rows, bytes int) {
	for _, r := range &s.rows {
		if r.bytes > 0 {
			rows++
			bytes += int(r.bytes)
		}
	}
	return rows, bytes
}
