package kv

import (
	"time"

	"repld/internal/kv/layout"
)

// These types are defined in package layout, together with their encoding.
type (
	Entry    = layout.Entry
	ID       = layout.ID
	ModuleID = layout.ModuleID
	Result   = layout.Result
	Type     = layout.Type
)

// Types of values, and limits.
const (
	TypeString      = layout.TypeString
	TypeList        = layout.TypeList
	TypeSet         = layout.TypeSet
	TypeZSet        = layout.TypeZSet
	TypeHash        = layout.TypeHash
	TypeStream      = layout.TypeStream
	TypeLargeString = layout.TypeLargeString
	TypeModule      = layout.TypeModule

	Databases     = layout.Databases
	NoDatabase    = layout.NoDatabase
	MaxKeyBytes   = layout.MaxKeyBytes
	MaxIDBytes    = layout.MaxIDBytes
	MaxReplyBytes = layout.MaxReplyBytes
)

// View provides read access to the state at a fixed time: keys whose ExpireAt is not after Now are
// hidden. It is not safe for concurrent use.
type View interface {
	RowReader
	Libraries
	// SelectDB selects the database for later calls and returns the previous one. The initial
	// database is 0. Collection rows are accessible from any database.
	SelectDB(db int) (was int)
	// Get returns the entry of key, or false if it does not exist. Entry.Value is valid until the
	// next call on the View, including Close.
	Get(key []byte) (Entry, bool, error)
	// Lookup is like Get, but for a large string it returns the meta row, with TypeLargeString; see
	// OpenString.
	Lookup(key []byte) (Entry, bool, error)
	// Exists reports whether key exists.
	Exists(key []byte) (bool, error)
	// Iter returns an iterator over a range of keys. It does not see later changes and must be
	// closed before the view.
	Iter(o RangeOptions) (Iterator, error)
	// Len returns the number of keys in the database in O(1), including expired keys that are not
	// yet deleted.
	Len() (int64, error)
	// Script returns the source of the script with the given SHA-1, or false if it is unknown. The
	// source is valid until the next call.
	Script(sha [20]byte) (source []byte, ok bool, err error)
	// Now returns the view's fixed time.
	Now() time.Time
	// ExpiryCutoff is the time, in unix milliseconds, up to which fields of key have expired. It is
	// before Now while a write that may have renewed them is not applied yet.
	ExpiryCutoff(key []byte) int64
	// ScriptsVersion changes whenever scripts may have been removed, here or by another active.
	ScriptsVersion() ScriptsVersion
	// UseScript makes a script the last to be evicted.
	UseScript(sha [20]byte)
}

// RangeOptions select user keys in [Lower, Upper), in byte order.
type RangeOptions struct {
	Lower, Upper []byte // nil means unbounded
	Reverse      bool   // from the highest key to the lowest
	KeysOnly     bool   // Entry.Value of a string may be omitted
}

// Iterator iterates over user keys, skipping expired ones. It is initially positioned before the
// first key.
type Iterator interface {
	// Next advances to the next key. It returns false at the end or after an error; see Err.
	Next() bool
	// Key returns the user key. It is valid until the next call to Next or Close.
	Key() []byte
	// Entry returns the key's entry. It is valid until the next call to Next or Close.
	Entry() Entry
	// Err returns the error that ended the iteration, if any.
	Err() error
	// Close releases the iterator. It may be called more than once.
	Close() error
}

var (
	_ View = (*Txn)(nil)
	_ View = (*ReadView)(nil)
)

// PrefixEnd returns the smallest key that is greater than every key with the prefix, or nil if
// there is none.
func PrefixEnd(prefix []byte) []byte {
	next := append([]byte(nil), prefix...)
	for i := len(next) - 1; i >= 0; i-- {
		if next[i] < 0xff {
			next[i]++
			return next[:i+1]
		}
	}
	return nil
}
