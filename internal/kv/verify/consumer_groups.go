package verify

import (
	"encoding/binary"

	"repld/internal/kv/layout"
)

// consumerGroupChecker checks the pending entries of one consumer group. If the rows are
// consistent, both of its sums end at 0.
type consumerGroupChecker struct {
	stream  layout.ID // 0 if the rows do not belong to a consumer group
	entries uint64
	// Sum of the consumer's hash per pending entry, minus each consumer's hash times its stored
	// count.
	counters uint64
	// Hashes of (consumer, entry) in the pending rows, minus those in the per-consumer index.
	deliveries uint64
}

// consumerHead is the length of a name that begins with a consumer's number.
const consumerHead = 1 + 4

func (p *consumerGroupChecker) addRow(name, value []byte) {
	switch {
	case name[0] == layout.NameStream:
		p.stream, _, _ = layout.SplitID(value)
	case name[0] == layout.NamePending: // entry: consumer · …
		consumer := int64(uvarintAt(value, 0))
		p.entries++
		p.counters += expiryHash(consumer, nil)
		p.deliveries += expiryHash(consumer, name[1:])
	case len(name) == consumerHead: // consumer: seen · pending · …
		p.counters -= uvarintAt(value, 1) * expiryHash(int64(binary.BigEndian.Uint32(name[1:])), nil)
	case len(name) > consumerHead: // consumer and entry
		p.deliveries -= expiryHash(int64(binary.BigEndian.Uint32(name[1:])), name[consumerHead:])
	}
}

// problem describes the inconsistency, or returns "" if there is none.
func (p *consumerGroupChecker) problem(expected expectedGroup) string {
	switch {
	case p.counters != 0 || p.deliveries != 0:
		return "the pending entries of a consumer group do not match those of its consumers"
	case p.stream != expected.stream:
		return "a consumer group belongs to another stream"
	case p.entries != expected.pending:
		return "the stream's count of pending entries does not match its consumer groups"
	}
	return ""
}

// decodeConsumerGroup decodes a stream's row for one of its groups: id · two entry ids · read ·
// pending · …
func decodeConsumerGroup(value []byte) (group layout.ID, pending uint64) {
	group, rest, _ := layout.SplitID(value)
	return group, uvarintAt(rest[min(2*entryIDBytes, len(rest)):], 1)
}

// uvarintAt returns the uvarint with index i at the start of b, or 0 if there are too few.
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
