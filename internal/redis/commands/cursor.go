package commands

import (
	"bytes"
	"strconv"
	"sync"

	"github.com/cespare/xxhash/v2"

	"repld/internal/kv"
)

// cursorTable maps SCAN positions to numeric cursors. A position is the next key to visit and can
// have any length. A cursor must be below 2^53, because some clients store it as a floating-point
// number. The server therefore keeps the most recent positions in a table:
//
//	bit 52                 37 36                         0
//	+------------------------+---------------------------+
//	| first two bytes of key | hash of the key, not zero |
//	+------------------------+---------------------------+
//
// A cursor can be missing from the table because 16384 newer ones were issued, the server
// restarted, or another node issued it. See resumeKey for that case.
type cursorTable struct {
	mu struct {
		sync.Mutex
		slots  []cursorSlot // a ring
		newest int
		index  map[uint64]int // the newest slot of each cursor
	}
}

type cursorSlot struct {
	cursor uint64
	key    []byte
}

const (
	cursorSlots      = 1 << 14
	cursorHashBits   = 37
	cursorSearchKeys = 1 << 13
	maxCursorKey     = 4 << 10 // longer keys are truncated, which can repeat keys but not miss any
)

// cursorOf returns the cursor of a key. attempt is 0 unless another key in the table has that one.
func cursorOf(key []byte, attempt uint64) uint64 {
	hash := xxhash.Sum64(key[:min(len(key), maxCursorKey)]) + attempt
	return prefixUint64(key)>>48<<cursorHashBits | (1 + hash%(1<<cursorHashBits-1))
}

// issue returns a cursor for the position just before key.
func (t *cursorTable) issue(key []byte) (cursor uint64) {
	key = bytes.Clone(key[:min(len(key), maxCursorKey)])
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.slots == nil {
		t.mu.slots, t.mu.index = make([]cursorSlot, cursorSlots), map[uint64]int{}
	}
	for attempt := uint64(0); ; attempt++ {
		cursor = cursorOf(key, attempt)
		if slot, taken := t.mu.index[cursor]; !taken || bytes.Equal(t.mu.slots[slot].key, key) {
			break
		}
	}
	slot := (t.mu.newest + 1) % cursorSlots
	if old := t.mu.slots[slot].cursor; t.mu.index[old] == slot {
		delete(t.mu.index, old)
	}
	t.mu.slots[slot], t.mu.index[cursor], t.mu.newest = cursorSlot{cursor, key}, slot, slot
	return cursor
}

// Forget drops all stored positions, as if the scan continued on another node.
func (t *cursorTable) Forget() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.slots, t.mu.index = nil, nil
}

// lookup returns the key of a known cursor. Otherwise it returns that of the newest cursor, if any.
func (t *cursorTable) lookup(cursor uint64) (key []byte, known bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.slots == nil {
		return nil, false
	}
	slot, known := t.mu.index[cursor]
	if !known {
		slot = t.mu.newest
	}
	return t.mu.slots[slot].key, known
}

// resumeKey returns the key at which a scan that began at first continues.
//
// For an unknown cursor, it searches a bounded number of keys for the hash: after this node's
// newest position, which is close if a scan alternates between nodes, and after the cursor's two
// bytes. If that fails, the scan resumes at the two bytes, which repeats keys but misses none.
// An unknown cursor is compared with at most 2^15 keys, so the chance of a false match is 2^-22.
func (c *Call) resumeKey(cursor uint64, first []byte) ([]byte, error) {
	if cursor == 0 {
		return first, nil
	}
	key, known := c.Shared.Cursors.lookup(cursor)
	if known {
		return maxKey(key, first), nil
	}
	prefix := cursor >> cursorHashBits
	start := maxKey(bytes.TrimRight([]byte{byte(prefix >> 8), byte(prefix)}, "\x00"), first)
	if bytes.Compare(key, start) > 0 {
		if found, err := c.findCursorKey(cursor, key); found != nil || err != nil {
			return found, err
		}
	}
	found, err := c.findCursorKey(cursor, start)
	return maxKey(found, start), err
}

// findCursorKey searches the keys that follow from. It returns nil if none has the cursor.
func (c *Call) findCursorKey(cursor uint64, from []byte) (found []byte, err error) {
	left := cursorSearchKeys
	err = c.iterate(kv.RangeOptions{KeysOnly: true, Lower: from}, func(it kv.Iterator) bool {
		other := cursorOf(it.Key(), 0)
		if other == cursor {
			found = bytes.Clone(it.Key()[:min(len(it.Key()), maxCursorKey)])
		}
		left--
		return found == nil && left > 0 && other>>cursorHashBits == cursor>>cursorHashBits
	})
	return found, err
}

func maxKey(a, b []byte) []byte {
	if bytes.Compare(a, b) > 0 {
		return a
	}
	return b
}

// parseCursor parses a number as strtoul does: a leading sign is allowed, and an empty string is 0.
func parseCursor(b []byte) (uint64, bool) {
	digits := b
	if len(b) > 1 && (b[0] == '-' || b[0] == '+') {
		digits = b[1:]
	}
	if len(b) == 0 {
		return 0, true
	}
	if digits[0] == '-' || digits[0] == '+' {
		return 0, false
	}
	v, err := strconv.ParseUint(string(digits), 10, 64)
	if b[0] == '-' {
		v = -v
	}
	return v, err == nil
}
