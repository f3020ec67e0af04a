package rdb

import "repld/internal/collection"

// Object is a value of any type.
type Object struct {
	Type   Type
	Text   []byte    // of a string
	Items  [][]byte  // elements of a list, members, or field, value, field, value … of a hash
	Scores []float64 // of a sorted set, one for each item
	Times  []int64   // of a hash of which fields expire, one for each field: unix milliseconds, 0 = never
	Stream *Stream
}

// Type is what an Object is.
type Type uint8

// Types.
const (
	String Type = iota
	List
	Set
	ZSet
	Hash
	StreamType
)

// Stream is a stream with its consumer groups.
type Stream struct {
	Entries              []Entry
	Last, First, Deleted collection.StreamID
	Added                uint64
	Groups               []Group
	Old                  bool // from before Redis 7, which counts what groups have read
}

// Entry is one of a stream.
type Entry struct {
	ID    collection.StreamID
	Texts [][]byte
}

// Group is a consumer group.
type Group struct {
	Name      []byte
	Last      collection.StreamID
	Read      int64                // -1: not known
	Pending   []collection.Pending // Consumer is a place in Consumers
	Consumers []Consumer
}

// Consumer is one of a group.
type Consumer struct {
	Name []byte
	Seen int64 // unix milliseconds
}

// String is the name that the command TYPE answers.
func (t Type) String() string {
	return [...]string{String: "string", List: "list", Set: "set", ZSet: "zset", Hash: "hash", StreamType: "stream"}[t]
}
