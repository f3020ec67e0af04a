package daemon

import (
	"runtime"
	"runtime/debug"

	"repld/internal/base/membudget"
	"repld/internal/operate/config"
)

// newMemoryBudget returns the budget of the process, or nil if its memory is unknown.
func newMemoryBudget(o Options, c *config.Config) *membudget.Budget {
	total := c.Memory()
	if total == 0 {
		return nil
	}
	return membudget.New(membudget.Options{Total: total, SetHeapLimit: o.SetHeapLimit, FreeMemory: freeMemory})
}

// freeMemory returns garbage and pooled buffers to the operating system.
func freeMemory() {
	runtime.GC() // a sync.Pool keeps its contents for one collection
	debug.FreeOSMemory()
}
