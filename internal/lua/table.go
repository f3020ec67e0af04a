package lua

import (
	"hash/maphash"
	"iter"
	"math"
	"math/bits"
)

// Table is a Lua table. The keys 1 to len(array) are in the array part. All other keys are in the
// hash part, in the order of their insertion, so traversal does not depend on the hash seed.
//
// Assigning nil leaves the entry in place, which lets a traversal continue from it. Such entries
// are dropped when a new key finds the hash part full.
type Table struct {
	Meta     *Table // the metatable, or nil
	ReadOnly bool   // any change raises an error

	copyOnWrite bool // the contents belong to a [Snapshot]
	array       []Value
	entries     []entry // the capacity is 0 or a power of two
	buckets     []int32 // 1 + the index of a chain's first entry; nil for up to maxLinear entries
}

type entry struct {
	key, value Value
	hash       uint32
	next       int32 // 1 + the index of the next entry in the chain
}

// maxLinear is the size of the largest hash part that is searched linearly.
const maxLinear = 8

// hashSeed is the same for all interpreters, because chunks contain hashes.
var hashSeed = maphash.MakeSeed()

func hashOf(key Value) uint32 {
	if s, ok := key.AsString(); ok {
		return uint32(maphash.String(hashSeed, s))
	}
	if key.isNumber() {
		return uint32(maphash.Comparable(hashSeed, key.n))
	}
	return uint32(maphash.Comparable(hashSeed, key.ref))
}

// arrayIndex returns key-1 if key is an integer from 1 to limit.
func arrayIndex(key Value, limit int) (int, bool) {
	i := int(key.n)
	return i - 1, key.isNumber() && float64(i) == key.n && i >= 1 && i <= limit
}

// NewTable returns a table with room for the keys 1 to items, and for a number of other fields.
func (t *Thread) NewTable(items, fields int) *Table {
	t.ChargeBytes(objectBytes)
	tab := &Table{}
	if items > 0 || fields > 0 {
		t.resizeTable(tab, items, fields)
	}
	return tab
}

// PopTable removes n pairs of a key and a value from the stack, and returns a table of them. The
// keys are either strings or the numbers from 1 to n. The table has the size to which an empty one
// would have grown.
func (t *Thread) PopTable(n int) *Table {
	base := len(t.stack) - 2*n
	items, fields := 0, n
	if n > 0 && t.stack[base].isNumber() {
		items, fields = 1<<bits.Len(uint(n-1)), 0
	}
	tab := t.NewTable(items, fields)
	for i := base; i < len(t.stack); i += 2 {
		t.RawSet(tab, t.stack[i], t.stack[i+1])
	}
	t.stack = t.stack[:base]
	return tab
}

// Value returns the table as a value.
func (tab *Table) Value() Value { return Value{ref: tab} }

// find returns the index of the entry for key, or -1.
func (tab *Table) find(key Value, hash uint32) int {
	if tab.buckets == nil {
		for i := range tab.entries {
			if e := &tab.entries[i]; e.hash == hash && e.key.rawEqual(key) {
				return i
			}
		}
		return -1
	}
	i := *tab.bucket(hash) - 1
	for i >= 0 && (tab.entries[i].hash != hash || !tab.entries[i].key.rawEqual(key)) {
		i = tab.entries[i].next - 1
	}
	return int(i)
}

func (tab *Table) bucket(hash uint32) *int32 {
	return &tab.buckets[hash&uint32(len(tab.buckets)-1)]
}

func (tab *Table) lookup(key Value, hash uint32) Value {
	if i := tab.find(key, hash); i >= 0 {
		return tab.entries[i].value
	}
	return Nil()
}

func (tab *Table) get(key Value) Value {
	if i, ok := arrayIndex(key, len(tab.array)); ok {
		return tab.array[i]
	}
	if len(tab.entries) == 0 {
		return Nil()
	}
	return tab.lookup(key, hashOf(key))
}

// Item returns tab[i] without metamethods.
func (tab *Table) Item(i int) Value { return tab.get(Int(i)) }

// Field returns tab[name] without metamethods.
func (tab *Table) Field(name string) Value { return tab.get(String(name)) }

// RawSet assigns tab[key] without metamethods.
func (t *Thread) RawSet(tab *Table, key, v Value) {
	t.checkAssignment(tab, key)
	t.beforeChange(tab)
	t.ChargeSteps(1)
	if i, ok := arrayIndex(key, len(tab.array)); ok {
		tab.array[i] = v
		return
	}
	t.chargeString(key)
	hash := hashOf(key)
	if i := tab.find(key, hash); i >= 0 {
		tab.entries[i].value = v
	} else if !v.IsNil() {
		if len(tab.entries) == cap(tab.entries) {
			t.growTable(tab, key)
		}
		tab.insert(key, v, hash)
	}
}

// RawSetField assigns tab[name] without metamethods.
func (t *Thread) RawSetField(tab *Table, name string, v Value) { t.RawSet(tab, String(name), v) }

func (t *Thread) checkAssignment(tab *Table, key Value) {
	switch {
	case tab.ReadOnly:
		panic(t.runtimeError(readOnlyMessage))
	case key.IsNil():
		panic(t.runtimeError("table index is nil"))
	case math.IsNaN(key.n):
		panic(t.runtimeError("table index is NaN"))
	}
}

const readOnlyMessage = "Attempt to modify a readonly table"

// insert adds a new key, for which the table must have room.
func (tab *Table) insert(key, v Value, hash uint32) {
	if i, ok := arrayIndex(key, len(tab.array)); ok {
		tab.array[i] = v
		return
	}
	e := entry{key: key, value: v, hash: hash}
	if tab.buckets != nil {
		first := tab.bucket(hash)
		e.next, *first = *first, int32(len(tab.entries)+1)
	}
	tab.entries = append(tab.entries, e)
}

// growTable makes room for newKey. The array part becomes the largest power of two that is more
// than half full. Lua has the same rule, so the length of a table with holes is usually the same as
// in Redis.
func (t *Thread) growTable(tab *Table, newKey Value) {
	var byBits [32]int // the number of array indexes of each bit length
	total := 0
	count := func(key Value) {
		total++
		if i, ok := arrayIndex(key, math.MaxInt32); ok {
			byBits[bits.Len(uint(i))]++
		}
	}
	count(newKey)
	for key := range t.Pairs(tab) {
		count(key)
	}
	items, fields, candidates := 0, total, 0
	for n, size := 0, 1; size/2 < total; n, size = n+1, 2*size {
		if candidates += byBits[n]; candidates > size/2 {
			items, fields = size, total-candidates
		}
	}
	if items == len(tab.array) && fields <= cap(tab.entries) {
		// The hash part is full because of removed keys. Without spare room, alternating insertions
		// and removals would rebuild the table every time.
		fields += fields/2 + items/16
	}
	t.resizeTable(tab, items, fields)
}

// resizeTable rebuilds tab with parts of the given sizes, which must have room for its keys.
func (t *Thread) resizeTable(tab *Table, items, fields int) {
	if fields > 0 {
		fields = 1 << bits.Len(uint(fields-1))
	}
	if items*valueBytes+fields*entryBytes > maxTableBytes {
		panic(t.runtimeError("table overflow"))
	}
	array, entries := tab.array, tab.entries
	if items != len(array) {
		t.ChargeBytes(items * valueBytes)
		tab.array = make([]Value, items)
		copyInterruptibly(t, tab.array, array[:min(items, len(array))])
	}
	t.ChargeBytes(fields * entryBytes)
	tab.entries, tab.buckets = make([]entry, 0, fields), nil
	if fields > maxLinear {
		tab.buckets = make([]int32, fields)
	}
	for i := items; i < len(array); i++ {
		t.ChargeSteps(1)
		if key := Int(i + 1); !array[i].IsNil() {
			tab.insert(key, array[i], hashOf(key))
		}
	}
	for _, e := range entries {
		t.ChargeSteps(1)
		if !e.value.IsNil() {
			tab.insert(e.key, e.value, e.hash)
		}
	}
}

// tableLength returns an n such that tab[n+1] is nil, and tab[n] is not nil or n is 0.
func (t *Thread) tableLength(tab *Table) int {
	present, absent := 0, len(tab.array)
	if absent == 0 || !tab.array[absent-1].IsNil() {
		n := len(tab.array)
		// The sequence may continue in the hash part, by at most the number of its entries.
		present, absent = n, n+1
		for !tab.Item(absent).IsNil() {
			t.ChargeSteps(1)
			present, absent = absent, max(absent+1, min(2*absent, n+len(tab.entries)+1))
		}
	}
	for absent-present > 1 {
		if middle := (present + absent) / 2; tab.Item(middle).IsNil() {
			absent = middle
		} else {
			present = middle
		}
	}
	return present
}

// pairAtCursor returns the first pair at or after a cursor, and the cursor that follows it. A
// traversal begins at cursor 0 and ends with a nil key.
func (t *Thread) pairAtCursor(tab *Table, cursor int) (key, v Value, next int) {
	for ; cursor < len(tab.array); cursor++ {
		t.ChargeSteps(1)
		if !tab.array[cursor].IsNil() {
			return Int(cursor + 1), tab.array[cursor], cursor + 1
		}
	}
	for ; cursor < len(tab.array)+len(tab.entries); cursor++ {
		t.ChargeSteps(1)
		if e := &tab.entries[cursor-len(tab.array)]; !e.value.IsNil() {
			return e.key, e.value, cursor + 1
		}
	}
	return Nil(), Nil(), cursor
}

// cursorAfter returns the cursor with which a traversal continues after key.
func (t *Thread) cursorAfter(tab *Table, key Value) int {
	if key.IsNil() {
		return 0
	}
	if i, ok := arrayIndex(key, len(tab.array)); ok {
		return i + 1
	}
	t.chargeString(key)
	i := tab.find(key, hashOf(key))
	if i < 0 {
		panic(t.runtimeError("invalid key to 'next'"))
	}
	return len(tab.array) + i + 1
}

// Pairs iterates over a table in the order of Lua's next.
func (t *Thread) Pairs(tab *Table) iter.Seq2[Value, Value] {
	return func(yield func(key, v Value) bool) {
		key, v, cursor := t.pairAtCursor(tab, 0)
		for !key.IsNil() && yield(key, v) {
			key, v, cursor = t.pairAtCursor(tab, cursor)
		}
	}
}
