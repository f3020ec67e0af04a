package membudget

import "time"

// Go collects garbage only as a program allocates. When many clients become idle, the buffers that
// they have released would therefore stay resident for minutes.
const (
	minIdleBytes = 4 << 20 // that are worth a collection
	// Releases have ended when less than quietBytes were released in quietInterval.
	quietInterval = 1500 * time.Millisecond
	quietBytes    = 256 << 10
)

// idleMemory counts what idle consumers have released since the last [Options.FreeMemory].
type idleMemory struct {
	bytes, checked int // now, and when the timer was set
	timer          *time.Timer
}

// NoteIdle records that a consumer has released n bytes because it is idle.
func (b *Budget) NoteIdle(n int) {
	if b == nil || b.o.FreeMemory == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	idle := &b.mu.idle
	idle.bytes += n
	if idle.bytes >= minIdleBytes && idle.timer == nil {
		idle.checked = idle.bytes
		idle.timer = time.AfterFunc(quietInterval, b.freeIfQuiet)
	}
}

func (b *Budget) freeIfQuiet() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if idle := &b.mu.idle; idle.bytes-idle.checked >= quietBytes {
		idle.checked = idle.bytes
		idle.timer.Reset(quietInterval)
		return
	}
	b.mu.idle = idleMemory{}
	go b.o.FreeMemory()
}
