package kv

import (
	"time"

	"repld/internal/kv/layout"
	"repld/wal"
)

// What views and transactions speak of is defined with its bytes.
type (
	Entry  = layout.Entry
	ID     = layout.ID
	Result = layout.Result
	Type   = layout.Type
)

// Types of values, and limits.
const (
	TypeString = layout.TypeString
	TypeList   = layout.TypeList
	TypeSet    = layout.TypeSet
	TypeZSet   = layout.TypeZSet
	TypeHash   = layout.TypeHash
	TypeStream = layout.TypeStream
	TypeLong   = layout.TypeLong

	Databases     = layout.Databases
	NoDatabase    = layout.NoDatabase
	MaxKeyBytes   = layout.MaxKeyBytes
	MaxIDBytes    = layout.MaxIDBytes
	MaxReplyBytes = layout.MaxReplyBytes
)

// View is state to read, as of one fixed time: keys whose ExpireAt is not after Now are hidden. It is used by one
// goroutine at a time.
type View interface {
	Rows
	Libraries
	// Use has all that follows look for keys in a database, and returns the one before. It is 0 at first. Rows of collections are found from any.
	Use(db int) (was int)
	// Get returns what key holds, false if nothing. Entry.Value is valid until the next call on the View or its Close.
	Get(key []byte) (Entry, bool, error)
	// Look is Get, but for a long string it returns the meta row, TypeLong: see Chunks.
	Look(key []byte) (Entry, bool, error)
	// Exists reports whether key holds anything.
	Exists(key []byte) (bool, error)
	// Iter walks the keys of a range; the iterator sees the view as it is now and must be closed before the view is.
	Iter(o RangeOptions) (Iterator, error)
	// Len is the number of keys of the database, those that have expired but are not yet deleted included. It costs O(1).
	Len() (int64, error)
	// Script returns the source of a script by its SHA-1, ok false if it is not known. It is valid until the next call.
	Script(sha [20]byte) (source []byte, ok bool, err error)
	// Now is the view's time, fixed for its life.
	Now() time.Time
	// TimeFor is the time, in unix milliseconds, up to which fields of key have expired. It is
	// before Now while a write that may have renewed them is not applied yet.
	TimeFor(key []byte) int64
	// ScriptsVersion changes whenever scripts may have been removed, here or by another active.
	ScriptsVersion() wal.Position
}

// RangeOptions select user keys in [Lower, Upper), in byte order.
type RangeOptions struct {
	Lower, Upper []byte // nil = open
	Reverse      bool   // from the highest key to the lowest
	KeysOnly     bool   // Entry may come without its Value
}

// Iterator walks user keys; it starts before the first and hides expired keys.
type Iterator interface {
	// Next moves to the next key; false at the end or after an error, which Err tells.
	Next() bool
	// Key is the user key, valid until the next call of Next or Close.
	Key() []byte
	// Entry is what the key holds, valid until the next call of Next or Close.
	Entry() Entry
	// Err is the error that ended the walk, nil at a normal end.
	Err() error
	// Close releases the iterator. It may be called more than once.
	Close() error
}

var (
	_ View = (*Txn)(nil)
	_ View = (*ReadView)(nil)
)
