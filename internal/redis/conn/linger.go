package conn

import "time"

// The kernel resets a TCP connection that is closed with unread input, or that receives input
// afterwards, and discards what it has not sent. A node that stops therefore closes a connection
// only once its replies have arrived. They may carry what was popped for the client.

const (
	lingerInterval = 5 * time.Millisecond
	// lingerPatience is how long the client may receive nothing before the close.
	lingerPatience = 2 * time.Second
)

// BeginDrain makes the connections that close from now on deliver their replies first.
func (s *Scheduler) BeginDrain() { s.draining.Store(true) }

// unacknowledged returns the number of bytes that a closed connection could lose.
func (c *Conn) unacknowledged() int {
	if c.client.Unix {
		return 0
	}
	return c.presence.Queues().Unacknowledged
}

// linger waits until the client has received all replies or stops receiving.
func (c *Conn) linger() {
	tick := time.NewTicker(lingerInterval)
	defer tick.Stop()
	for last, progress := 0, time.Now(); time.Since(progress) < lingerPatience; {
		switch n := c.unacknowledged(); {
		case n == 0:
			return
		case n != last:
			last, progress = n, time.Now()
		}
		select {
		case <-tick.C:
		case <-c.sched.ctx.Done():
			return
		}
	}
}
