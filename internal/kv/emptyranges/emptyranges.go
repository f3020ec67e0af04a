package emptyranges

import (
	"bytes"
	"iter"
	"sync"
	"sync/atomic"

	"github.com/RaduBerinde/btreemap"
)

const (
	// maxBytes limits the memory of the confirmed ranges, and that of the proposed ones. A set that
	// exceeds it starts again, which costs two slow scans for each range that is still needed.
	maxBytes      = 2 << 20
	entryOverhead = 96
)

// Range is the keys in [From, To).
type Range struct{ From, To []byte }

// Empty reports whether the range contains no key.
func (r Range) Empty() bool { return bytes.Compare(r.From, r.To) >= 0 }

// Set is a set of disjoint ranges. That of a [View] never changes.
type Set struct {
	tree  any // see treeOf
	bytes int
}

// treeOf returns the ranges of s by their end. The field has no static type, and this is no method,
// because each package that can reach a generic type compiles its methods again.
func treeOf(s *Set) *btreemap.BTreeMap[[]byte, entry] {
	return s.tree.(*btreemap.BTreeMap[[]byte, entry])
}

type entry struct {
	from  []byte
	since uint64 // of a proposal: the earliest version of a scan that can confirm it
}

// NewSet returns a set without ranges.
func NewSet() *Set { return &Set{tree: btreemap.New[[]byte, entry](8, bytes.Compare)} }

// Clone returns an independent copy in constant time.
func (s *Set) Clone() *Set { return &Set{treeOf(s).Clone(), s.bytes} }

// First returns the first range that overlaps r, or the last one if reverse is set.
func (s *Set) First(r Range, reverse bool) (found Range, ok bool) {
	if treeOf(s).Len() == 0 {
		return Range{}, false
	}
	if !reverse {
		found, _, ok = s.after(r.From)
		return found, ok && bytes.Compare(found.From, r.To) < 0
	}
	if found, _, ok = s.after(r.To); ok && bytes.Compare(found.From, r.To) < 0 {
		return found, true
	}
	ok = false
	treeOf(s).DescendFunc(btreemap.LE(r.To), btreemap.GT(r.From), func(to []byte, e entry) bool {
		found, ok = Range{e.from, to}, true
		return false
	})
	return found, ok
}

// TakeSegment removes from rest, and returns, its first run of keys that is outside the set, or the
// last one if reverse is set. ok is false if there is none. s may be nil.
func (s *Set) TakeSegment(rest *Range, reverse bool) (segment Range, ok bool) {
	for !rest.Empty() {
		segment = *rest
		rest.To = rest.From
		if s != nil {
			switch gap, ok := s.First(segment, reverse); {
			case !ok:
			case reverse:
				*rest, segment.From = Range{segment.From, gap.From}, gap.To
			default:
				*rest, segment.To = Range{gap.To, segment.To}, gap.From
			}
		}
		if !segment.Empty() {
			return segment, true
		}
	}
	return Range{}, false
}

// Exclude removes one key.
func (s *Set) Exclude(key []byte) {
	if s.contains(key) {
		end := append(bytes.Clone(key), 0)
		s.cut(Range{end[:len(key):len(key)], end}, nil)
	}
}

// after returns the first range that ends after key.
func (s *Set) after(key []byte) (r Range, since uint64, ok bool) {
	treeOf(s).AscendFunc(btreemap.GT(key), btreemap.Max[[]byte](), func(to []byte, e entry) bool {
		r, since, ok = Range{e.from, to}, e.since, true
		return false
	})
	return r, since, ok
}

func (s *Set) contains(key []byte) bool {
	r, _, ok := s.after(key)
	return ok && bytes.Compare(r.From, key) <= 0
}

// put adds a range that overlaps no other.
func (s *Set) put(r Range, since uint64) {
	if !r.Empty() {
		treeOf(s).ReplaceOrInsert(r.To, entry{r.From, since})
		s.bytes += entryOverhead + len(r.From) + len(r.To)
	}
}

func (s *Set) drop(r Range) {
	treeOf(s).Delete(r.To)
	s.bytes -= entryOverhead + len(r.From) + len(r.To)
}

// cut removes the keys of r, and calls removed, unless it is nil, for each part that it removes.
func (s *Set) cut(r Range, removed func(part Range, since uint64)) {
	for {
		old, since, ok := s.after(r.From)
		if !ok || bytes.Compare(old.From, r.To) >= 0 {
			return
		}
		s.drop(old)
		s.put(Range{old.From, r.From}, since)
		s.put(Range{r.To, old.To}, since)
		if removed != nil {
			removed(Range{maxKey(old.From, r.From), minKey(old.To, r.To)}, since)
		}
	}
}

// Add adds the keys of r, and joins it with the ranges that it touches.
func (s *Set) Add(r Range) {
	s.cut(r, nil)
	if _, e, ok := treeOf(s).Get(r.From); ok {
		s.drop(Range{e.from, r.From})
		r.From = e.from
	}
	if next, _, ok := s.after(r.To); ok && bytes.Equal(next.From, r.To) {
		s.drop(next)
		r.To = next.To
	}
	s.put(r, 0)
}

// bounded returns s, or an empty set if s is too large.
func (s *Set) bounded() *Set {
	if s.bytes > maxBytes {
		return NewSet()
	}
	return s
}

func minKey(a, b []byte) []byte {
	if bytes.Compare(a, b) < 0 {
		return a
	}
	return b
}

func maxKey(a, b []byte) []byte {
	if bytes.Compare(a, b) > 0 {
		return a
	}
	return b
}

// Cache holds the empty ranges of a store. It is safe for concurrent use, with one commit at a
// time.
type Cache struct {
	current atomic.Pointer[Set]
	version atomic.Uint64 // odd during a commit

	mu       sync.Mutex // held to replace current, and to change version
	proposed *Set
}

// New returns a Cache without ranges.
func New() *Cache {
	c := &Cache{proposed: NewSet()}
	c.current.Store(NewSet())
	return c
}

// View is what the cache knows about one state of Pebble: that of an iterator or a snapshot.
type View struct {
	*Set
	version uint64 // the state includes the commits before it
}

// noRanges is true of any state.
var noRanges = NewSet()

// View returns the ranges that are empty now. Open the iterator or snapshot next, then call
// [Cache.Holds].
func (c *Cache) View() View { return View{c.current.Load(), c.version.Load()} }

// Holds reports whether v has been true at all times since it was returned.
func (c *Cache) Holds(v View) bool { return v.Set == noRanges || v.Set == c.current.Load() }

// WithoutRanges returns a view that always holds.
func (v View) WithoutRanges() View { return View{noRanges, v.version} }

// BeginCommit is called before a commit, with the keys that it sets. EndCommit must follow.
func (c *Cache) BeginCommit(keys iter.Seq[[]byte]) {
	c.mu.Lock()
	c.version.Add(1)
	idle := treeOf(c.current.Load()).Len()+treeOf(c.proposed).Len() == 0
	c.mu.Unlock()
	if idle {
		return
	}
	// Scans call Observe under the sequencer's lock, so mu is held only for a few keys at a time.
	const keysPerLock = 256
	var batch [][]byte
	for key := range keys {
		if batch = append(batch, key); len(batch) == keysPerLock {
			c.split(batch)
			batch = batch[:0]
		}
	}
	c.split(batch)
}

func (c *Cache) split(keys [][]byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	was := c.current.Load()
	next := was
	for _, key := range keys {
		c.proposed.Exclude(key)
		if next.contains(key) {
			if next == was {
				next = was.Clone()
			}
			next.Exclude(key)
		}
	}
	c.proposed = c.proposed.bounded()
	c.current.Store(next.bounded())
}

// EndCommit is called once the commit is visible or has failed.
func (c *Cache) EndCommit() { c.version.Add(1) }

// Observe reports that a scan of the state of v has found no row in r, at a cost that makes r worth
// remembering. The cache keeps the memory of r.
func (c *Cache) Observe(r Range, v View) {
	if r.Empty() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.version.Load()
	var confirmed, early []Range
	var times []uint64
	c.proposed.cut(r, func(part Range, since uint64) {
		if v.version >= since {
			confirmed = append(confirmed, part)
		} else {
			early, times = append(early, part), append(times, since)
		}
	})
	if v.version == now && now%2 == 0 { // the scan has missed no commit
		confirmed, early = []Range{r}, nil
	} else {
		c.proposed.put(r, now+now%2)
	}
	// A proposal keeps its age, or a series of scans would renew it for ever.
	for i, part := range early {
		c.proposed.cut(part, nil)
		c.proposed.put(part, times[i])
	}
	c.proposed = c.proposed.bounded()
	if len(confirmed) == 0 {
		return
	}
	next := c.current.Load().Clone()
	for _, part := range confirmed {
		next.Add(part)
	}
	c.current.Store(next.bounded())
}
