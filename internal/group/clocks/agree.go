package clocks

import (
	"slices"
	"time"
)

// This file has the rules of the agreed time (R19). An offset is how far a clock is ahead of this
// node's wall clock.

const (
	// skewThreshold is the largest difference between clocks that agree.
	skewThreshold = time.Second
	// maxSampleError is the largest error of a sample that counts as exact.
	maxSampleError = 200 * time.Millisecond
)

// agreedOffset returns the offset of the agreed time in a cluster of the given size. steady is the
// offset that continues the agreed time by the monotonic clock.
func agreedOffset(steady time.Duration, peers []time.Duration, nodes int) time.Duration {
	confirming := 1
	for _, d := range peers {
		if !differs(d) {
			confirming++
		}
	}
	if confirming > nodes/2 {
		return 0
	}
	majority, found := majorityOffset(peers, nodes)
	switch {
	case found && (majority-steady).Abs() > maxSampleError:
		return majority
	case found, differs(steady):
		return steady
	}
	return 0
}

func differs(offset time.Duration) bool { return offset.Abs() > skewThreshold }

// majorityOffset returns the offset of a majority of all nodes that agree with each other but not
// with this node, if there is one.
func majorityOffset(peers []time.Duration, nodes int) (offset time.Duration, found bool) {
	all := slices.DeleteFunc(slices.Clone(peers), func(d time.Duration) bool { return !differs(d) })
	slices.Sort(all)
	for i, need := 0, nodes/2+1; i+need <= len(all); i++ {
		if some := all[i : i+need]; !differs(some[need-1] - some[0]) {
			return some[need/2], true
		}
	}
	return 0, false
}

// estimateOffset returns a peer's offset after a sample that puts it between least and most. A slow
// response changes the previous estimate only by disproving it, and then to the smallest skew that
// it allows.
func estimateOffset(previous, least, most time.Duration) time.Duration {
	switch {
	case most-least <= 2*maxSampleError:
		return least + (most-least)/2
	case least <= previous && previous <= most:
		return previous
	}
	return min(max(0, least), most)
}
