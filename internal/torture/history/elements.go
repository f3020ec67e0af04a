package history

import (
	"fmt"
	"maps"
	"slices"
	"sync"
)

// Elements records the unique elements added to and removed from shared collections. A job queue is
// such a collection, from which any worker may remove elements. It is safe for concurrent use.
type Elements struct {
	mu  sync.Mutex
	all map[string]*shelf
	put int
}

// collectionState tracks one collection.
type shelf struct {
	elements map[string]*element
	pops     int // unanswered pops; each may have removed any one element
}

type element struct {
	put          Outcome
	taken, maybe int // number of certain and possible removals
	where        string
	call, answer int64
}

func (x *Elements) of(in string) *shelf {
	if x.all == nil {
		x.all = map[string]*shelf{}
	}
	if x.all[in] == nil {
		x.all[in] = &shelf{elements: map[string]*element{}}
	}
	return x.all[in]
}

// Put records an attempt to add an element to a collection through node where. call and answer are
// its start and end times on a common clock.
func (x *Elements) Put(in, it, where string, o Outcome, call, answer int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	e := x.of(in).named(it)
	e.put, e.where, e.call, e.answer = o, where, call, answer
	x.put++
}

// get returns an element's record, creating it if necessary. A worker may pop an element before its
// producer gets a reply.
func (s *shelf) named(it string) *element {
	if s.elements[it] == nil {
		s.elements[it] = &element{put: Unknown}
	}
	return s.elements[it]
}

// Take records an attempt to remove an element. For an unanswered pop, pass "" as the element.
func (x *Elements) Take(in, it string, o Outcome) {
	x.mu.Lock()
	defer x.mu.Unlock()
	s := x.of(in)
	switch {
	case o == Refused:
	case it == "" && o == Unknown:
		s.pops++
	case it == "":
	case o == OK:
		s.named(it).taken++
	default:
		s.named(it).maybe++
	}
}

// Clear records the deletion of a whole collection. Additions with an unknown outcome may still
// execute afterwards. If the deletion's own outcome is unknown, it may execute at any time, so the
// caller must not add to the collection again.
func (x *Elements) Clear(in string, o Outcome) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, e := range x.of(in).elements {
		switch {
		case o == OK && e.put == OK && e.taken+e.maybe == 0:
			e.taken = 1
		case o != Refused:
			e.maybe++
		}
	}
}

// Len is how many elements were put in.
func (x *Elements) Len() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.put
}

// Check verifies every collection. read returns a collection's elements and whether they must be in
// insertion order.
func (x *Elements) Check(read func(in string) (found []string, ordered bool, err error)) (Loss, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	var loss Loss
	for _, in := range slices.Sorted(maps.Keys(x.all)) {
		found, ordered, err := read(in)
		if err != nil {
			return loss, fmt.Errorf("read back %s: %w", in, err)
		}
		x.all[in].judge(&loss, in, found)
		if ordered {
			x.all[in].order(&loss, in, found)
		}
	}
	return loss, nil
}

// CheckOne is like Check for a single collection that is not being modified.
func (x *Elements) Judge(in string, found []string) (loss Loss) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.of(in).judge(&loss, in, found)
	return loss
}

func (s *shelf) judge(loss *Loss, in string, found []string) {
	count := map[string]int{}
	for _, it := range found {
		if count[it]++; s.elements[it] == nil {
			loss.Ghosts = append(loss.Ghosts, fmt.Sprintf("%s in %s (never added)", it, in))
		}
	}
	var missing []string
	for _, it := range slices.Sorted(maps.Keys(s.elements)) {
		e, n := s.elements[it], count[it]
		loss.count(e.put)
		name := fmt.Sprintf("%s in %s (%s by %s)", it, in, e.put, e.where)
		switch {
		case n+e.taken > 1:
			loss.Twice = append(loss.Twice, fmt.Sprintf("%s: removed %d times and present %d times", name, e.taken, n))
		case e.put == Refused && n+e.taken > 0:
			loss.Ghosts = append(loss.Ghosts, name)
		case e.put == OK && n+e.taken+e.maybe == 0:
			missing = append(missing, name)
		case e.put == Unknown && n+e.taken > 0:
			loss.Survived++
		}
	}
	if len(missing) > s.pops {
		loss.Lost = append(loss.Lost, missing...)
	} else {
		loss.Unseen += len(missing)
	}
}

// checkOrder checks that an element added after another was acked also comes after it.
func (s *shelf) order(loss *Loss, in string, found []string) {
	var first *element // the earliest-acked of the later elements
	var name string
	for _, it := range slices.Backward(found) {
		e := s.elements[it]
		if e == nil {
			continue
		}
		if first != nil && first.answer < e.call {
			loss.Lost = append(loss.Lost, fmt.Sprintf("wrong order in %s: %s was acknowledged before %s was sent, but comes after it", in, name, it))
			return
		}
		if e.put == OK && (first == nil || e.answer < first.answer) {
			first, name = e, it
		}
	}
}
