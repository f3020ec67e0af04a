package server

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/redis/commands"
)

// paused holds up what clients of this node send, for a while (CLIENT PAUSE).
type paused struct {
	until atomic.Int64 // unix ns; 0: nothing is held up
	all   atomic.Bool  // reads, too
	mu    sync.Mutex
	over  chan struct{} // closed by CLIENT UNPAUSE, and by another pause
}

// longestPause is how long clients are held up at most: one who forgets them must not stop a service for good (R12).
const longestPause = time.Hour

// cmdClientPause is CLIENT PAUSE timeout [WRITE | ALL]. A pause that goes on is made longer, never shorter, and what it holds up is what the new one says.
func cmdClientPause(c *call) error {
	if len(c.Args) > 4 {
		return c.FailSubArity()
	}
	all := len(c.Args) < 4 || c.Is(3, "all")
	if !all && !c.Is(3, "write") {
		return c.Fail("ERR CLIENT PAUSE mode must be WRITE or ALL")
	}
	timeout, err := c.timeoutArg(2)
	if err != nil {
		return err
	}
	p := &c.s.srv.paused
	p.mu.Lock()
	p.until.Store(max(p.until.Load(), time.Now().Add(min(timeout, longestPause)).UnixNano()))
	p.all.Store(all)
	p.wakeLocked()
	p.mu.Unlock()
	c.W.OK()
	return nil
}

func cmdClientUnpause(c *call) error {
	c.s.srv.paused.end()
	c.W.OK()
	return nil
}

func (p *paused) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.until.Store(0)
	p.wakeLocked()
}

func (p *paused) wakeLocked() {
	if p.over != nil {
		close(p.over)
	}
	p.over = make(chan struct{})
}

// heldUp reports whether the session's batch has to wait for the end of a pause. Whoever ends it is not held up.
func (s *Session) heldUp() bool {
	p := &s.srv.paused
	until := p.until.Load()
	if until == 0 {
		return false
	}
	if time.Now().UnixNano() >= until {
		p.until.CompareAndSwap(until, 0)
		return false
	}
	for i := range s.batch[s.next:] {
		cmd := s.batch[s.next+i].cmd
		if cmd != nil && (cmd.Full == "client|unpause" || cmd.Full == "client|pause") {
			return false
		}
	}
	if p.all.Load() || s.sequencer {
		return true
	}
	for i := range s.batch[s.next:] {
		if cmd := s.batch[s.next+i].cmd; cmd != nil && cmd.Has(commands.Write|commands.NotTwice) {
			return true
		}
	}
	return false
}

// waitForPause returns when the pause is over, or has changed.
func (s *Session) waitForPause(ctx context.Context) {
	p := &s.srv.paused
	p.mu.Lock()
	over, left := p.over, time.Until(time.Unix(0, p.until.Load()))
	p.mu.Unlock()
	t := time.NewTimer(max(left, 0))
	defer t.Stop()
	select {
	case <-t.C:
	case <-over:
	case <-ctx.Done():
	case <-s.info.kicked.Done():
		s.closing = true
	}
}
