package recovery

import "time"

// Progress receives a message and a percentage, which is 0 if unknown.
type Progress func(message string, percent float64)

// Throttled returns a function that reports the share of a step that is done, from 0 to 1. It calls
// p, which may be nil, once a second and when the share reaches 1. Its calls must be serialized.
func (p Progress) Throttled() func(message string, share float64) {
	reported, done := time.Now(), false
	return func(message string, share float64) {
		if p != nil && (time.Since(reported) >= time.Second || (share >= 1 && !done)) {
			reported = time.Now()
			p(message, 100*min(share, 1))
		}
		done = share >= 1
	}
}

// Share returns done divided by total, or 0 if total is not positive.
func Share[T ~int64 | ~uint64](done, total T) float64 {
	if total <= 0 {
		return 0
	}
	return float64(done) / float64(total)
}
