package failover

import "repld/internal/base/quiesce"

// ActivitySignal slows down a group's periodic work while the group is idle. It is the type of the
// Bell options, and the same type as replicate.ActivitySignal, so that all components of a group
// can share one signal. A nil signal never quiesces.
//
// Any goroutine may call Wake to report activity. To quiesce the group, a single goroutine calls
// ConsumeWake, MarkIdle and, once all peers are idle too, SetQuiesced(true).
type ActivitySignal = quiesce.Signal

// NewActivitySignal returns the signal of a group that is awake.
func NewActivitySignal() *ActivitySignal { return quiesce.NewSignal() }
