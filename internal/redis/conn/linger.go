package conn

import (
	"time"

	"repld/internal/base/sockio"
	"repld/internal/redis/ending"
)

// The kernel resets a TCP connection that is closed with unread input, or that receives input
// afterwards, and discards what it has not sent. The server therefore closes a connection only once
// its replies have arrived. They may carry what was popped for the client.

const (
	lingerInterval = 5 * time.Millisecond
	// lingerPatience is how long the client may receive and send nothing before the close.
	lingerPatience = 2 * time.Second
	// lingerLimit ends the wait even for a client that makes progress (R12).
	lingerLimit = 30 * time.Second
)

// BeginDrain makes the connections that close from now on also wait for the acknowledgement of
// replies that have been sent.
func (s *Scheduler) BeginDrain() { s.draining.Store(true) }

// mustLinger reports whether closing the socket now could discard replies. Those that are on their
// way count only when the node stops, because a client's kernel delays its acknowledgement, and the
// client should learn of other closes at once.
func (c *Conn) mustLinger() bool {
	if c.client.Unix || c.end.Allows(ending.Start) || !c.end.Allows(ending.Reply) {
		return false
	}
	q := c.presence.Queues()
	return q.Unsent > 0 || (q.Unacknowledged > 0 && c.sched.draining.Load())
}

// linger waits until the client has received all replies or stops making progress. Its input counts
// as progress, because its kernel makes room for more replies only after it has read many.
func (c *Conn) linger() {
	tick := time.NewTicker(lingerInterval)
	defer tick.Stop()
	began := time.Now()
	last, progress := sockio.Queues{}, began
	for time.Since(progress) < lingerPatience && time.Since(began) < lingerLimit {
		switch q := c.presence.Queues(); {
		case q.Unacknowledged == 0:
			return
		case q != last:
			last, progress = q, time.Now()
		}
		select {
		case <-tick.C:
		case <-c.sched.ctx.Done():
			return
		}
	}
}
