// Package quiesce slows down a group's periodic work while the group is idle, and restores it when
// there is work. A group in that state is quiesced, and its [Signal] is held in fields named
// quiescence.
//
// Released interfaces have older names for the same thing, which cannot change: the setting
// heartbeat.doze, the lease state "dozing" in a status, and Bell, ActivitySignal and Doze in the
// public packages. The type itself is declared in package doze for that reason, and only this
// package imports it.
package quiesce

import (
	"time"

	"repld/internal/base/doze"
)

// Signal tracks whether one group is quiesced on one node. A nil Signal never quiesces.
type Signal = doze.Bell

// NewSignal returns the Signal of a group that is awake.
func NewSignal() *Signal { return doze.NewSignal() }

// Interval is the period, in a quiesced group, of checks whose result cannot change without a call
// to Wake.
const Interval = time.Minute
