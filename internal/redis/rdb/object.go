package rdb

import (
	"repld/internal/collection"
	"repld/internal/kv/layout"
)

// Object is a value of any type.
type Object struct {
	Type   Type
	Text   []byte // the value of a string or a module
	Module layout.ModuleID
	Items  [][]byte  // list elements, set members, or alternating hash fields and values
	Scores []float64 // for a sorted set, one per item
	// For a hash with field expiry, one per field in Unix milliseconds; 0 means none.
	FieldExpiries []int64
	Stream        *Stream
}

// Type is the Redis data type of an Object.
type Type uint8

// The supported data types.
const (
	String Type = iota
	List
	Set
	ZSet
	Hash
	StreamType
	Module // only one whose data is a single string
)

// Stream is a stream with its consumer groups.
type Stream struct {
	Entries              []Entry
	Last, First, Deleted collection.StreamID
	Added                uint64
	Groups               []Group
	PreRedis7            bool // the old format has no entries-read counters for groups
}

// Entry is a stream entry. Fields holds alternating names and values.
type Entry struct {
	ID     collection.StreamID
	Fields [][]byte
}

// Group is a consumer group.
type Group struct {
	Name      []byte
	Last      collection.StreamID
	Read      int64                     // entries read; -1 if unknown
	Pending   []collection.PendingEntry // Consumer is an index into Consumers
	Consumers []Consumer
}

// Consumer is a member of a consumer group.
type Consumer struct {
	Name   []byte
	Seen   int64 // unix milliseconds
	Active int64 // unix milliseconds, or -1; formats before Redis 7.2 repeat Seen
}

// TypeName returns the name that the TYPE command reports.
func (o *Object) TypeName() string {
	if o.Type == Module {
		return o.Module.Name()
	}
	return o.Type.String()
}

// String is like [Object.TypeName], but does not tell modules apart.
func (t Type) String() string {
	return [...]string{String: "string", List: "list", Set: "set", ZSet: "zset", Hash: "hash", StreamType: "stream", Module: "module"}[t]
}
