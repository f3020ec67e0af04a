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
	all map[string]*collectionState
	put int
}

// collectionState tracks one collection.
type collectionState struct {
	elements    map[string]*element
	unknownPops int // unanswered pops; each may have removed any one element
}

type element struct {
	put          Outcome
	taken, maybe int // number of certain and possible removals
	node         string
	call, answer int64
}

func (x *Elements) of(in string) *collectionState {
	if x.all == nil {
		x.all = map[string]*collectionState{}
	}
	if x.all[in] == nil {
		x.all[in] = &collectionState{elements: map[string]*element{}}
	}
	return x.all[in]
}

// Put records an attempt to add an element to a collection through node where. call and answer are
// its start and end times on a common clock.
func (x *Elements) Put(in, it, where string, o Outcome, call, answer int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	e := x.of(in).get(it)
	e.put, e.node, e.call, e.answer = o, where, call, answer
	x.put++
}

// get returns an element's record, creating it if necessary. A worker may pop an element before its
// producer gets a reply.
func (s *collectionState) get(it string) *element {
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
		s.unknownPops++
	case it == "":
	case o == OK:
		s.get(it).taken++
	default:
		s.get(it).maybe++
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
		x.all[in].check(&loss, in, found)
		if ordered {
			x.all[in].checkOrder(&loss, in, found)
		}
	}
	return loss, nil
}

// CheckOne is like Check for a single collection that is not being modified.
func (x *Elements) CheckOne(in string, found []string) (loss Loss) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.of(in).check(&loss, in, found)
	return loss
}

func (s *collectionState) check(loss *Loss, in string, found []string) {
	count := map[string]int{}
	for _, it := range found {
		if count[it]++; s.elements[it] == nil {
			loss.Unexpected = append(loss.Unexpected, fmt.Sprintf("%s in %s (never added)", it, in))
		}
	}
	var missing []string
	for _, it := range slices.Sorted(maps.Keys(s.elements)) {
		e, n := s.elements[it], count[it]
		loss.count(e.put)
		name := fmt.Sprintf("%s in %s (%s by %s)", it, in, e.put, e.node)
		switch {
		case n+e.taken > 1:
			loss.Duplicates = append(loss.Duplicates, fmt.Sprintf("%s: removed %d times and present %d times", name, e.taken, n))
		case e.put == Refused && n+e.taken > 0:
			loss.Unexpected = append(loss.Unexpected, name)
		case e.put == OK && n+e.taken+e.maybe == 0:
			missing = append(missing, name)
		case e.put == Unknown && n+e.taken > 0:
			loss.Survived++
		}
	}
	if len(missing) > s.unknownPops {
		loss.Lost = append(loss.Lost, missing...)
	} else {
		loss.Unseen += len(missing)
	}
}

// checkOrder checks that an element added after another was acked also comes after it.
func (s *collectionState) checkOrder(loss *Loss, in string, found []string) {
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
