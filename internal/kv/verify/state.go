package verify

import "repld/internal/kv/layout"

// Rows gives access to the rows of a state, which must not change meanwhile.
type Rows interface {
	// Get returns a copy of a row's value.
	Get(row []byte) (value []byte, ok bool, err error)
	// Walk calls fn for each row of a class, in key order.
	Walk(class layout.RowClass, fn func(row, value []byte) error) error
}

// State is the rows to check, and what their system rows say.
type State struct {
	Rows
	Keys    [layout.Keyspaces]int64
	Mapping layout.DBMapping
	Bytes   *layout.ByteCount // nil if bytes are not counted
}
