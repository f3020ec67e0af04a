package background

import (
	"math"
	"time"
)

// This file is the policy by which jobs share time with clients and with each other.

const (
	// urgentPressure is the pressure from which a job has the largest steps and no pauses. It is
	// low, because a backlog that grows must be worked off at its clients' expense in any case.
	urgentPressure   = 0.02
	yieldFactor      = 3
	maxScale         = 8
	maxWeight        = 256
	delayAtPressure2 = 10 * time.Millisecond
	maxDelay         = time.Second
)

func urgency(pressure float64) float64 { return min(pressure/urgentPressure, 1) }

// yieldTime returns how long to leave the sequencer to clients after a step has held it.
func yieldTime(held time.Duration, pressure float64) time.Duration {
	return time.Duration(yieldFactor * (1 - urgency(pressure)) * float64(held))
}

// stepScale returns the size of a step. Larger steps need fewer commits for the same work.
func stepScale(pressure float64) int { return 1 + int((maxScale-1)*urgency(pressure)) }

// weight returns a job's share of time relative to a job without pressure. It rises steeply,
// because one job can create work for another that takes far longer, as eviction does for sweeping.
func weight(pressure float64) float64 { return min(math.Exp2(4*pressure), maxWeight) }

// writeDelay returns how long each write of a client waits before it is evaluated.
func writeDelay(pressure float64) time.Duration {
	excess := max(0, pressure-1)
	return time.Duration(min(excess*excess*float64(delayAtPressure2), float64(maxDelay)))
}
