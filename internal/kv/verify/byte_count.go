package verify

import (
	"fmt"

	"repld/internal/kv/layout"
)

// byteCountChecker compares the stored byte counts with a recount, in one pass over all rows.
type byteCountChecker struct {
	stored  *layout.ByteCount // nil if bytes are not counted
	garbage map[layout.ID]bool
	total   int64
	wrong   int // collections with a wrong count

	id         layout.ID
	difference int64 // the rows of id so far, minus its stored count
}

func (c *byteCountChecker) add(row, value []byte) {
	if c.stored == nil {
		return
	}
	switch layout.RowClass(row[0]) {
	case layout.RowKey, layout.RowOtherKey:
		if e, err := layout.DecodeMeta(value); err == nil && c.stored.Covers(row) {
			c.total += layout.RowSize(row, e.Value)
		}
	case layout.RowCollection:
		id, name, ok := layout.SplitRowKey(row)
		if !ok || len(name) == 0 || c.garbage[id] || !c.stored.Reached(id) {
			return
		}
		if id != c.id {
			c.beginCollection(id)
		}
		if name[0] == layout.NameBytes {
			count, _ := layout.DecodeByteCount(value) // a malformed row counts as 0
			c.difference -= count.Bytes
		} else if c.stored.Covers(row) {
			c.difference += layout.RowSize(row, value)
			c.total += layout.RowSize(row, value)
		}
	default:
	}
}

func (c *byteCountChecker) beginCollection(id layout.ID) {
	if c.difference != 0 {
		c.wrong++
	}
	c.id, c.difference = id, 0
}

// problem describes a wrong count, or returns "". Call it after the last row.
func (c *byteCountChecker) problem() string {
	switch c.beginCollection(0); {
	case c.stored == nil:
	case c.total != c.stored.Bytes:
		return fmt.Sprintf("%d bytes are recorded, but the rows have %d", c.stored.Bytes, c.total)
	case c.wrong > 0:
		return fmt.Sprintf("the recorded size of %d collections differs from their rows", c.wrong)
	}
	return ""
}
