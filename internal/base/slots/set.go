package slots

import (
	"fmt"
	"math/bits"
	"strconv"
	"strings"
)

// Range is the slots from First to Last, inclusive.
type Range struct {
	First Slot `json:"first"`
	Last  Slot `json:"last"`
}

func (r Range) String() string {
	if r.First == r.Last {
		return strconv.Itoa(int(r.First))
	}
	return fmt.Sprintf("%d-%d", r.First, r.Last)
}

// Split divides all slots into n consecutive ranges whose sizes differ by at most one.
func Split(n int) []Range {
	ranges := make([]Range, n)
	for i := range ranges {
		ranges[i] = Range{Slot(i * Count / n), Slot((i+1)*Count/n - 1)}
	}
	return ranges
}

// Set is a set of slots. The zero value is empty, and values can be compared with ==.
type Set struct{ words [Count / 64]uint64 }

// NewSet returns the set of the slots in ranges, which must be less than Count.
func NewSet(ranges ...Range) *Set {
	s := new(Set)
	for _, r := range ranges {
		for slot := r.First; slot <= r.Last; slot++ {
			s.words[slot/64] |= 1 << (slot % 64)
		}
	}
	return s
}

// All returns the set of all slots.
func All() *Set { return NewSet(Range{0, Count - 1}) }

// Parse reads a list of slots and ranges, such as "0-4095, 5000".
func Parse(text string) (*Set, error) {
	var ranges []Range
	for part := range strings.SplitSeq(text, ",") {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		first, err1 := strconv.ParseUint(strings.TrimSpace(from), 10, 16)
		last, err2 := strconv.ParseUint(strings.TrimSpace(to), 10, 16)
		if err1 != nil || err2 != nil || first > last || last >= Count {
			return nil, fmt.Errorf("%q is not a slot or an ascending range within 0-%d", part, Count-1)
		}
		ranges = append(ranges, Range{Slot(first), Slot(last)})
	}
	return NewSet(ranges...), nil
}

// Contains reports whether slot is in s.
func (s *Set) Contains(slot Slot) bool { return s.words[slot/64]&(1<<(slot%64)) != 0 }

// Len returns the number of slots in s.
func (s *Set) Len() (n int) {
	for _, w := range &s.words {
		n += bits.OnesCount64(w)
	}
	return n
}

// Without returns the slots of s that are not in other.
func (s *Set) Without(other *Set) *Set {
	rest := *s
	for i, w := range &other.words {
		rest.words[i] &^= w
	}
	return &rest
}

// Intersect returns the slots that are in both sets.
func (s *Set) Intersect(other *Set) *Set { return s.Without(s.Without(other)) }

// Ranges returns the slots as the fewest possible ranges, in ascending order.
func (s *Set) Ranges() (ranges []Range) {
	for slot := range Slot(Count) {
		switch {
		case !s.Contains(slot):
		case slot > 0 && s.Contains(slot-1):
			ranges[len(ranges)-1].Last = slot
		default:
			ranges = append(ranges, Range{slot, slot})
		}
	}
	return ranges
}

// String returns the form that Parse reads, or "" for the empty set.
func (s *Set) String() string {
	var parts []string
	for _, r := range s.Ranges() {
		parts = append(parts, r.String())
	}
	return strings.Join(parts, ",")
}
