package history

import (
	"fmt"
	"maps"
	"slices"
	"sync"
)

// Elements remembers what was put into collections that many clients use, each element once, and what was taken out again. Jobs are such elements: a queue is a collection out of which whoever comes
// first takes one. It is safe for concurrent use.
type Elements struct {
	mu  sync.Mutex
	all map[string]*shelf
	put int
}

// shelf is one collection.
type shelf struct {
	elements map[string]*element
	pops     int // that were not answered: each may have taken one element, nobody knows which
}

type element struct {
	put          Outcome
	taken, maybe int // how often it was, and may have been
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

// Put notes that it was put into a collection through node where, between call and answer of one clock.
func (x *Elements) Put(in, it, where string, o Outcome, call, answer int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	e := x.of(in).named(it)
	e.put, e.where, e.call, e.answer = o, where, call, answer
	x.put++
}

// named is an element; a worker may have it before who put it in has been answered.
func (s *shelf) named(it string) *element {
	if s.elements[it] == nil {
		s.elements[it] = &element{put: Unknown}
	}
	return s.elements[it]
}

// Take notes that it was taken out, or that a command that would do so has an unknown outcome. Who pops and gets no answer cannot name it: "".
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

// Clear notes that a collection was removed as a whole. What has no outcome yet may come after that. A removal whose own outcome is unknown may come at any time: nothing is to be put in after it.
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

// Check reads every collection, by read, which returns its elements, and says whether they are in the order in which they were put in.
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

// Judge is Check for one collection that is read while nobody changes it.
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

// order holds that what was put in after another one had been acked stands behind it.
func (s *shelf) order(loss *Loss, in string, found []string) {
	var first *element // of those behind: acked before all others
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
