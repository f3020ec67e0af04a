package admin

import "sync/atomic"

// Waiting are keys of settings that were changed, and that the process takes at its next start.
type Waiting struct{ keys atomic.Pointer[[]string] }

// Set replaces them.
func (w *Waiting) Set(keys []string) { w.keys.Store(&keys) }

// Get returns them; none of nil.
func (w *Waiting) Get() []string {
	if w == nil {
		return nil
	}
	return Value(w.keys.Load())
}
