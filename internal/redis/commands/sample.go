package commands

import (
	"math"
	"math/rand/v2"

	"repld/internal/collection"
)

// Rand returns the source of the command's random choices.
func (c *Call) Rand() *rand.Rand { return rand.New(&c.RandState) }

// SampleCountArg parses the count argument of HRANDFIELD, SRANDMEMBER and ZRANDMEMBER. A positive
// count requests distinct elements, and a negative count allows repeats.
func (c *Call) SampleCountArg(i int) (n int, repeats bool, err error) {
	v, err := c.IntArgInRange(i, -math.MaxInt64, math.MaxInt64)
	if err != nil {
		return 0, false, err
	}
	if v < 0 {
		return int(-v), true, nil
	}
	return int(v), false, nil
}

// sampleIndexes picks count random indexes in [0, n) and returns how often each was picked. Without
// repeats, it picks at most n.
func sampleIndexes(r *rand.Rand, n, count int, repeats bool) map[int]int {
	drawn := map[int]int{}
	if repeats {
		for range count {
			drawn[r.IntN(n)]++
		}
		return drawn
	}
	for i := n - min(count, n); i < n; i++ { // Floyd's algorithm for sampling without replacement
		at := r.IntN(i + 1)
		if drawn[at] > 0 {
			at = i
		}
		drawn[at] = 1
	}
	return drawn
}

// maxSampleSize limits the size of a sample with repeats.
const maxSampleSize = 1 << 24

// Visitor receives a member, and a function that writes its value to the reply. It returns false to
// stop.
type Visitor func(member []byte, value func()) bool

// Population is a collection to take a sample from.
type Population struct {
	Len    int
	Each   func(Visitor) error                                       // visits all elements
	Random func(*rand.Rand) (member []byte, value func(), err error) // picks one
}

// Sample visits count random elements, or without repeats at most p.Len. It picks a small sample
// one by one, and a large one in a single walk.
func (p Population) Sample(r *rand.Rand, count int, repeats bool, visit Visitor) error {
	if count > p.Len/collection.RandomCost {
		return p.sampleByWalk(r, count, repeats, visit)
	}
	for seen := map[string]bool{}; count > 0; {
		member, value, err := p.Random(r)
		if err != nil {
			return err
		}
		if seen[string(member)] {
			continue
		}
		if !repeats {
			seen[string(member)] = true
		}
		if count--; !visit(member, value) {
			break
		}
	}
	return nil
}

func (p Population) sampleByWalk(r *rand.Rand, count int, repeats bool, visit Visitor) error {
	drawn, i := sampleIndexes(r, p.Len, count, repeats), -1
	return p.Each(func(member []byte, value func()) bool {
		i++
		for range drawn[i] {
			if !visit(member, value) {
				return false
			}
		}
		delete(drawn, i)
		return len(drawn) > 0
	})
}

// ReplySample writes a sample as the reply. If values is set, it includes the values, as pairs in
// RESP3.
func (c *Call) ReplySample(p Population, count int, repeats, values bool) error {
	if !repeats {
		count = min(count, p.Len)
	}
	if repeats && count > maxSampleSize {
		return c.Fail("ERR value is out of range: a negative count draws at most 16777216 elements")
	}
	pairs := values && c.W.Proto() == 3
	if values && !pairs {
		c.W.Array(2 * count)
	} else {
		c.W.Array(count)
	}
	return p.Sample(c.Rand(), count, repeats, func(member []byte, value func()) bool {
		if pairs {
			c.W.Array(2)
		}
		if c.W.Bulk(member); values {
			value()
		}
		return !c.W.Overflow()
	})
}
