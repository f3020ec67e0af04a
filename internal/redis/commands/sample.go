package commands

import (
	"math"
	"math/rand/v2"
)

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

// SampleIndexes picks count random indexes in [0, n) and returns how often each was picked. Without
// repeats, it picks at most n.
func (c *Call) SampleIndexes(n, count int, repeats bool) map[int]int {
	drawn := map[int]int{}
	if repeats {
		for range count {
			drawn[rand.IntN(n)]++
		}
		return drawn
	}
	for i := n - min(count, n); i < n; i++ { // Floyd's algorithm for sampling without replacement
		at := rand.IntN(i + 1)
		if drawn[at] > 0 {
			at = i
		}
		drawn[at] = 1
	}
	return drawn
}

// maxSampleSize limits the size of a sample with repeats.
const maxSampleSize = 1 << 24

// ReplySample picks count of n elements with Sample and writes them as the reply. If values is set,
// it includes their values, as pairs in RESP3.
func (c *Call) ReplySample(n, count int, repeats, values bool, each func(fn func(member []byte, value func()) bool) error) error {
	if repeats && count > maxSampleSize {
		return c.Fail("ERR value is out of range: a negative count draws at most 16777216 elements")
	}
	drawn, total := c.SampleIndexes(n, count, repeats), 0
	for _, times := range drawn {
		total += times
	}
	pairs := values && c.W.Proto() == 3
	if values && !pairs {
		c.W.Array(2 * total)
	} else {
		c.W.Array(total)
	}
	i := -1
	return each(func(member []byte, value func()) bool {
		i++
		for range drawn[i] {
			if pairs {
				c.W.Array(2)
			}
			if c.W.Bulk(member); values {
				value()
			}
			if c.W.Overflow() {
				return false
			}
			total--
		}
		return total > 0
	})
}
