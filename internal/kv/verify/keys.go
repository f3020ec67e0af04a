package verify

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"repld/internal/kv/layout"
)

// Inconsistency is a key whose rows contradict each other, or rows that belong to no key.
type Inconsistency struct {
	Database  int
	Key       []byte
	Orphan    layout.ID // set for rows that belong to no key, instead of Database and Key
	ByteCount bool      // set for a wrong byte count, instead of Database and Key
	Problem   string
}

// String returns a human-readable description.
func (i Inconsistency) String() string {
	if i.ByteCount {
		return "byte count: " + i.Problem
	}
	if i.Orphan != 0 {
		return fmt.Sprintf("collection %d: %s", i.Orphan, i.Problem)
	}
	return fmt.Sprintf("key %.200q of database %d: %s", i.Key, i.Database, i.Problem)
}

// MaxInconsistencies limits the inconsistencies that one pass reports.
const MaxInconsistencies = 1000

// KeyChecker finds inconsistencies in one pass over all rows of a state, in their order. It finds
// the key of a collection by a point read, so its memory does not grow with the number of keys.
type KeyChecker struct {
	state   State
	garbage map[layout.ID]bool // collections that await removal
	// Collections that a key holds although their owner row does not name it.
	unowned map[layout.ID]bool
	// Referenced by a stream (which has a lower ID) but not reached yet.
	groups map[layout.ID]expectedGroup
	found  []Inconsistency
	bytes  byteCountChecker

	// The following fields describe the current collection.
	id       layout.ID
	rows     int
	keyRow   []byte // nil if no key owns it
	elements elementChecker
	group    consumerGroupChecker
}

// expectedGroup is what a stream records about one of its consumer groups.
type expectedGroup struct {
	keyRow  []byte
	stream  layout.ID
	pending uint64
}

// NewKeyChecker returns a checker for a state. It is usable even with an error.
func NewKeyChecker(state State) (*KeyChecker, error) {
	c := &KeyChecker{state: state, garbage: map[layout.ID]bool{}, unowned: map[layout.ID]bool{}, groups: map[layout.ID]expectedGroup{}}
	c.bytes = byteCountChecker{stored: state.Bytes, garbage: c.garbage}
	return c, state.Walk(layout.RowGarbage, func(row, _ []byte) error {
		if id, _, ok := layout.SplitRowKey(row); ok {
			c.garbage[id] = true
		}
		return nil
	})
}

// Add checks the next row. It skips malformed rows, which an [IndexChecker] reports.
func (c *KeyChecker) Add(row, value []byte) error {
	c.bytes.add(row, value)
	switch class := layout.RowClass(row[0]); {
	case class == layout.RowKey, class == layout.RowOtherKey && len(row) > 1:
		if e, err := layout.DecodeMeta(value); err == nil && e.Type != layout.TypeString {
			return c.addKey(row, e)
		}
	case class == layout.RowCollection:
		if id, name, ok := layout.SplitRowKey(row); ok && len(name) > 0 && name[0] != layout.NameBytes && !c.garbage[id] {
			return c.addRow(id, name, value)
		}
	}
	return nil
}

func (c *KeyChecker) addKey(row []byte, e layout.Entry) error {
	if e.Rows == 0 {
		c.report(row, packedProblem(e))
		return nil
	}
	_, key := layout.SplitKeyRow(row)
	owner, ok, err := c.state.Get(layout.AppendRowKey(nil, e.Rows, []byte{layout.NameOwner}))
	switch {
	case err != nil:
		return err
	case c.garbage[e.Rows]:
		c.report(row, "its rows are marked for removal")
	case !ok || !bytes.Equal(owner, key):
		c.unowned[e.Rows] = true
		c.report(row, "its rows are missing or do not name it as their owner")
	}
	return nil
}

func (c *KeyChecker) addRow(id layout.ID, name, value []byte) error {
	if id != c.id {
		c.endCollection()
		c.id, c.rows, c.keyRow, c.elements, c.group = id, 0, nil, elementChecker{}, consumerGroupChecker{}
	}
	c.rows++
	switch name[0] {
	case layout.NameOwner:
		return c.findOwnerKey(value)
	case layout.NameStream, layout.NamePending, layout.NameDelivered:
		c.group.addRow(name, value)
	case layout.NameGroup:
		group, pending := decodeConsumerGroup(value)
		c.groups[group] = expectedGroup{keyRow: c.keyRow, stream: id, pending: pending}
	default:
		c.elements.addRow(name, value)
	}
	return nil
}

// findOwnerKey searches every keyspace for the key that owns the current collection.
func (c *KeyChecker) findOwnerKey(key []byte) error {
	for space, keys := range c.state.Keys {
		if keys == 0 {
			continue
		}
		row := layout.AppendKeyRow(nil, layout.KeyspaceID(space), key)
		value, ok, err := c.state.Get(row)
		if err != nil {
			return err
		}
		if !ok {
			continue
		}
		if e, err := layout.DecodeMeta(value); err == nil && e.Rows == c.id {
			if c.keyRow != nil {
				c.report(row, "it shares its rows with a key of another database")
			}
			c.keyRow, c.elements = row, newElementChecker(e)
		}
	}
	return nil
}

func (c *KeyChecker) endCollection() {
	expected, isGroup := c.groups[c.id]
	delete(c.groups, c.id)
	switch {
	case isGroup:
		c.report(expected.keyRow, c.group.problem(expected))
	case c.keyRow != nil:
		c.report(c.keyRow, c.elements.problem())
	case c.id != 0 && !c.garbage[c.group.stream]:
		c.addInconsistency(Inconsistency{Orphan: c.id, Problem: fmt.Sprintf("%d rows belong to no key", c.rows)})
	}
}

// report records a problem, unless it is empty or clients cannot reach the key.
func (c *KeyChecker) report(keyRow []byte, problem string) {
	if problem == "" || keyRow == nil {
		return
	}
	space, key := layout.SplitKeyRow(keyRow)
	if db := c.state.Mapping.Database(space); db != layout.NoDatabase {
		c.addInconsistency(Inconsistency{Database: db, Key: bytes.Clone(key), Problem: problem})
	}
}

func (c *KeyChecker) addInconsistency(i Inconsistency) {
	if len(c.found) < MaxInconsistencies {
		c.found = append(c.found, i)
	}
}

// End returns the inconsistencies. Call it after the last row.
func (c *KeyChecker) End() []Inconsistency {
	c.endCollection()
	for _, id := range slices.Sorted(maps.Keys(c.groups)) {
		c.report(c.groups[id].keyRow, "the rows of a consumer group are missing")
	}
	if problem := c.bytes.problem(); problem != "" {
		c.addInconsistency(Inconsistency{ByteCount: true, Problem: problem})
	}
	return slices.DeleteFunc(c.found, func(i Inconsistency) bool { return c.unowned[i.Orphan] })
}
