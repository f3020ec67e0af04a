package kv

import (
	"encoding/binary"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/kv/layout"
)

// collections checks that each collection with rows of its own has exactly one key, and as many elements as that says. Keys stand before rows, so what both say is summed up and compared at
// the end.
type collections struct {
	garbage map[ID]bool // they have no key
	byKeys  uint64      // sum of the hashes of (id, key, number of elements), by the keys …
	byRows  uint64      // … and by the rows
	keys    int64
	ids     int64
	groups  uint64 // sum of the hashes of (stream, consumer group, entries pending) by the streams, less that by the groups

	// Of the id whose rows are being read.
	id       ID
	owner    []byte
	group    groupRecount // of a stream's consumers: it belongs to that
	elements uint64
	ranks    uint64
	times    uint64 // sum of the hashes of (time, field) by the fields, less that by the rows that find them
	problem  string
}

func (c *collections) begin(r pebble.Reader) error {
	c.garbage = map[ID]bool{}
	return walkBounded(r, &pebble.IterOptions{LowerBound: []byte{byte(layout.RowGarbage)}, UpperBound: []byte{byte(layout.RowGarbage) + 1}}, func(key, _ []byte) error {
		id, _, ok := layout.SplitID(key[min(layout.RowHead, len(key)):])
		if !ok {
			return fmt.Errorf("garbage row %q: %w", key, ErrCorrupt)
		}
		c.garbage[id] = true
		return nil
	})
}

// meta takes the meta row of a collection with rows: flags · id · number of elements · …
func (c *collections) meta(key []byte, e Entry) {
	_, rest, _ := layout.SplitID(e.Value[1:])
	n, _ := binary.Uvarint(rest)
	c.keys++
	c.byKeys += collectionHash(e.Rows, key, n)
}

func (c *collections) row(key, value []byte) {
	id, name, _ := layout.SplitRow(key)
	if id != c.id {
		c.finish()
		c.id, c.owner, c.group, c.elements, c.ranks, c.times = id, nil, groupRecount{}, 0, 0, 0
	}
	switch name[0] {
	case layout.NameOwner:
		c.owner = append([]byte{}, value...)
	case layout.NameStream, layout.NamePending, layout.NameDelivered:
		c.group.row(name, value)
	case layout.NameGroup:
		if !c.garbage[id] {
			c.groups += groupSays(id, value)
		}
	case layout.NameField:
		c.elements++
		if at, _ := binary.Uvarint(value); at != 0 && len(name) >= layout.FieldHead {
			c.times += expiryHash(int64(at), name[layout.FieldHead:])
		}
	case layout.NameExpiry:
		if len(name) >= layout.ExpiryHead {
			c.times -= expiryHash(layout.SplitExpiryRow(name))
		}
	case layout.NameMember, layout.NameScore, layout.NameElement, layout.NameEntry, layout.NameChunk:
		c.elements++
	case layout.NameRank:
		c.ranks++
	}
}

func (c *collections) finish() {
	switch {
	case c.id == 0 || c.garbage[c.id] || c.garbage[c.group.stream]:
	case c.group.counters != 0 || c.group.given != 0:
		c.problem = fmt.Sprintf("consumer group %d: its pending entries are not those that its consumers have, or count", c.id)
	case c.group.stream != 0:
		c.groups -= groupHash(c.group.stream, c.id, c.group.entries)
	case c.owner == nil:
		c.problem = fmt.Sprintf("collection %d has rows, and no key", c.id)
	case c.ranks != 0 && c.ranks != c.elements:
		c.problem = fmt.Sprintf("sorted set %q has %d members and %d scores", c.owner, c.elements, c.ranks)
	case c.times != 0:
		c.problem = fmt.Sprintf("hash %q: the times of its fields and the rows that find them by these differ", c.owner)
	default:
		c.ids++
		c.byRows += collectionHash(c.id, c.owner, c.elements)
	}
}

// end returns what is wrong, "" if nothing is.
func (c *collections) end() string {
	c.finish()
	if c.problem == "" && (c.keys != c.ids || c.byKeys != c.byRows) {
		return fmt.Sprintf("%d keys hold collections with rows, and there are rows of %d, or of others, or not as many as the keys say", c.keys, c.ids)
	}
	if c.problem == "" && c.groups != 0 {
		return "streams name other consumer groups than there are, or other numbers of pending entries"
	}
	return c.problem
}

func collectionHash(id ID, key []byte, elements uint64) uint64 {
	return expiryHash(int64(elements), id.Append([]byte(key[:len(key):len(key)])))
}
