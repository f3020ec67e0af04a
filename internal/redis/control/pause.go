package control

import (
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/redis/commands"
)

// Pause holds up what clients of this node send, for a while (CLIENT PAUSE).
type Pause struct {
	until atomic.Int64 // unix ns; 0: nothing is held up
	all   atomic.Bool  // reads, too
	mu    sync.Mutex
	over  chan struct{} // closed by CLIENT UNPAUSE, and by another pause
}

// longestPause is how long clients are held up at most: one who forgets them must not stop a service for good (R12).
const longestPause = time.Hour

// Begin is CLIENT PAUSE timeout [WRITE | ALL]. A pause that goes on is made longer, never shorter, and what it holds up is what the new one says.
func (p *Pause) Begin(c *commands.Call) error {
	if len(c.Args) > 4 {
		return c.FailSubArity()
	}
	all := len(c.Args) < 4 || c.Is(3, "all")
	if !all && !c.Is(3, "write") {
		return c.Fail("ERR CLIENT PAUSE mode must be WRITE or ALL")
	}
	timeout, err := c.MillisArg(2)
	if err != nil {
		return err
	}
	p.mu.Lock()
	p.until.Store(max(p.until.Load(), time.Now().Add(min(timeout, longestPause)).UnixNano()))
	p.all.Store(all)
	p.wakeLocked()
	p.mu.Unlock()
	c.W.OK()
	return nil
}

// End is CLIENT UNPAUSE.
func (p *Pause) End() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.until.Store(0)
	p.wakeLocked()
}

func (p *Pause) wakeLocked() {
	if p.over != nil {
		close(p.over)
	}
	p.over = make(chan struct{})
}

// On reports whether writes are held up, and reads.
func (p *Pause) On() (writes, reads bool) {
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

// Left is how long the pause lasts, unless it changes before.
func (p *Pause) Left() (time.Duration, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Until(time.Unix(0, p.until.Load())), p.over
}
