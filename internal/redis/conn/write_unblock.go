package conn

import (
	"time"

	"repld/internal/base/sockio"
)

// After a retryable error, a session refuses further writes (R17). They are unblocked for a unix
// socket client that reads the refusal before it sends more. The kernel can tell, because it counts
// unread bytes against the sender. Clients read only after they have sent their whole pipeline. So
// if all replies have been read and no input is pending after that, any later command comes from a
// client that has seen the refusal. This cannot be determined over TCP.

const (
	minUnblockDelay = time.Millisecond
	maxUnblockDelay = 256 * time.Millisecond
)

// scheduleUnblock schedules a check of whether the idle client has read its refusal. The caller
// must hold c.mu.
func (c *Conn) scheduleUnblock(wait time.Duration) {
	if c.client.Unix && c.unblockDelay == 0 {
		c.unblockDelay = wait
		time.AfterFunc(wait, func() { c.loop.post(c) })
	}
}

// unblockWrites allows writes again if the client has read the retryable error that blocked them.
// The caller must hold c.mu, and the connection must be idle.
func (c *Conn) unblockWrites() {
	waited := c.unblockDelay
	if c.unblockDelay = 0; waited == 0 || !c.session.WritesBlocked() {
		return
	}
	sawRefusal := false
	err := c.raw.Control(func(fd uintptr) { sawRefusal = sockio.Quiet(fd) && c.session.Input().Buffered() == 0 })
	if err != nil || !sawRefusal {
		c.scheduleUnblock(min(2*waited, maxUnblockDelay))
		return
	}
	c.session.UnblockWrites()
}
