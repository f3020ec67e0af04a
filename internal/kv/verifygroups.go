package kv

import (
	"encoding/binary"

	"repld/internal/kv/layout"
)

// groupRecount counts what is pending in one consumer group of a stream. Its sums are 0 in the end if the rows agree.
type groupRecount struct {
	stream   ID // 0: these are not the rows of a group
	entries  uint64
	counters uint64 // a hash of the consumer for each entry, less as many as each consumer says that it has
	given    uint64 // the hashes of (consumer, entry) by the entries, less those by the rows that find them by their consumer
}

// consumerHead is the length of a name that begins with a consumer's number.
const consumerHead = 1 + 4

func (p *groupRecount) row(name, value []byte) {
	switch {
	case name[0] == layout.NameStream:
		p.stream, _, _ = layout.SplitID(value)
	case name[0] == layout.NamePending: // entry: consumer · …
		consumer := int64(uvarintAt(value, 0))
		p.entries++
		p.counters += expiryHash(consumer, nil)
		p.given += expiryHash(consumer, name[1:])
	case len(name) == consumerHead: // consumer: seen · pending · …
		p.counters -= uvarintAt(value, 1) * expiryHash(int64(binary.BigEndian.Uint32(name[1:])), nil)
	case len(name) > consumerHead: // consumer and entry
		p.given -= expiryHash(int64(binary.BigEndian.Uint32(name[1:])), name[consumerHead:])
	}
}

// problem returns what is wrong, "" if nothing is.
func (p *groupRecount) problem(expected expectedGroup) string {
	switch {
	case p.counters != 0 || p.given != 0:
		return "the pending entries of a consumer group do not match those of its consumers"
	case p.stream != expected.stream:
		return "a consumer group belongs to another stream"
	case p.entries != expected.pending:
		return "the stream's count of pending entries does not match its consumer groups"
	}
	return ""
}

// splitGroup decodes a stream's row for one of its groups: id · two entry ids · read · pending · …
func splitGroup(value []byte) (group ID, pending uint64) {
	group, rest, _ := layout.SplitID(value)
	return group, uvarintAt(rest[min(2*entryIDBytes, len(rest)):], 1)
}

// uvarintAt is number i, from 0, of those with which b begins; 0 if there are fewer.
func uvarintAt(b []byte, i int) (v uint64) {
	for range i + 1 {
		var size int
		if v, size = binary.Uvarint(b); size <= 0 {
			return 0
		}
		b = b[size:]
	}
	return v
}
