package admin

import "sync/atomic"

// PendingRestart holds the keys of changed settings that take effect at the next start.
type PendingRestart struct{ keys atomic.Pointer[[]string] }

// Set replaces the keys.
func (w *PendingRestart) Set(keys []string) { w.keys.Store(&keys) }

// Get returns the keys. A nil receiver has none.
func (w *PendingRestart) Get() []string {
	if w == nil {
		return nil
	}
	return ValueOrZero(w.keys.Load())
}
