package control

import (
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/redis/commands"
)

// ClientPause is the state of CLIENT PAUSE, which temporarily suspends the commands of this node's
// clients.
type ClientPause struct {
	until   atomic.Int64 // unix ns; 0 if not paused
	all     atomic.Bool  // reads are paused too
	mu      sync.Mutex
	changed chan struct{} // closed by CLIENT UNPAUSE, and by another pause
}

// maxPause caps the duration of a pause, so that a forgotten pause cannot stop a service forever
// (R12).
const maxPause = time.Hour

// Begin implements CLIENT PAUSE timeout [WRITE | ALL]. A pause in progress can be extended but not
// shortened, and ALL stays in force until it ends.
func (p *ClientPause) Begin(c *commands.Call) error {
	if len(c.Args) > 4 {
		return c.FailSubArity()
	}
	all := len(c.Args) < 4 || c.ArgIs(3, "all")
	if !all && !c.ArgIs(3, "write") {
		return c.Fail("ERR CLIENT PAUSE mode must be WRITE or ALL")
	}
	timeout, err := c.MillisArg(2)
	if err != nil {
		return err
	}
	p.mu.Lock()
	_, readsPaused := p.Paused()
	p.all.Store(all || readsPaused)
	p.until.Store(max(p.until.Load(), time.Now().Add(min(timeout, maxPause)).UnixNano()))
	p.wakeLocked()
	p.mu.Unlock()
	c.W.OK()
	return nil
}

// End implements CLIENT UNPAUSE.
func (p *ClientPause) End() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.until.Store(0)
	p.wakeLocked()
}

func (p *ClientPause) wakeLocked() {
	if p.changed != nil {
		close(p.changed)
	}
	p.changed = make(chan struct{})
}

// Paused reports whether writes and reads are paused.
func (p *ClientPause) Paused() (writes, reads bool) {
	until := p.until.Load()
	if until == 0 {
		return false, false
	}
	if time.Now().UnixNano() >= until {
		p.until.CompareAndSwap(until, 0)
		return false, false
	}
	return true, p.all.Load()
}

// Remaining returns the time until the pause ends, and a channel that is closed if the pause
// changes before then.
func (p *ClientPause) Remaining() (time.Duration, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Until(time.Unix(0, p.until.Load())), p.changed
}
