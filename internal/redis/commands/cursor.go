package commands

import (
	"bytes"
	"math/rand/v2"
	"strconv"
	"sync"
)

// cursorTable maps SCAN positions to numeric cursors. A position is the next key to visit and can
// have any length. A cursor must be below 2^53, because some clients store it as a floating-point
// number. The server therefore keeps the most recent positions in a table:
//
//	bit 52      37 36                14 13         0
//	+-------------+--------------------+------------+
//	| first two   | random, not zero   | slot in    |
//	| bytes of key|                    | the table  |
//	+-------------+--------------------+------------+
//
// A cursor can be missing from the table because 16384 newer ones were issued, the server
// restarted, or another node issued it. The scan then resumes at the first two bytes of the key. It
// repeats some keys but misses none, which meets the guarantee of SCAN: a key that exists during
// the whole scan is returned at least once.
type cursorTable struct {
	mu struct {
		sync.Mutex
		slots []cursorSlot
		next  int
	}
}

type cursorSlot struct {
	cursor uint64
	key    []byte
}

const (
	cursorSlots  = 1 << 14
	slotBits     = 14
	randomBits   = 23
	maxCursorKey = 4 << 10 // longer keys are truncated, which can repeat keys but not miss any
)

// issue returns a new cursor for the position just before key.
func (t *cursorTable) issue(key []byte) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.slots == nil {
		t.mu.slots = make([]cursorSlot, cursorSlots)
	}
	slot := t.mu.next
	t.mu.next = (slot + 1) % cursorSlots
	random := 1 + rand.Uint64N(1<<randomBits-1)
	cursor := prefixUint64(key)>>48<<(randomBits+slotBits) | random<<slotBits | uint64(slot)
	t.mu.slots[slot] = cursorSlot{cursor, bytes.Clone(key[:min(len(key), maxCursorKey)])}
	return cursor
}

// Forget drops all stored positions, as if the scan continued on another node.
func (t *cursorTable) Forget() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.slots = nil
}

// resumeKey returns the key at which a cursor resumes; nil means the start of the keyspace.
func (t *cursorTable) resumeKey(cursor uint64) []byte {
	if cursor == 0 {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if slot := cursor % cursorSlots; t.mu.slots != nil && t.mu.slots[slot].cursor == cursor {
		return t.mu.slots[slot].key
	}
	prefix := cursor >> (randomBits + slotBits)
	return bytes.TrimRight([]byte{byte(prefix >> 8), byte(prefix)}, "\x00")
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
