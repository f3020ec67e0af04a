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

// unblockDelay is the time from an event to the check. A client that reads while it still sends
// its pipeline can send more meanwhile.
const unblockDelay = time.Millisecond

// scheduleUnblock schedules one check of whether the idle client has read its refusal. The caller
// must hold c.mu.
func (c *Conn) scheduleUnblock() {
	if c.client.Unix && !c.unblockDue {
		c.unblockDue = true
		time.AfterFunc(unblockDelay, func() { c.loop.post(c) })
	}
}

// unblockWrites allows writes again if the client has read the retryable error that blocked them.
// Otherwise the poller reports the client's next read or write, which schedules another check. The
// caller must hold c.mu, and the connection must be idle.
func (c *Conn) unblockWrites() {
	quiet := false
	if c.raw.Control(func(fd uintptr) { quiet = sockio.Quiet(fd) }) != nil {
		return // closed
	}
	sawRefusal := quiet && c.session.Input().Buffered() == 0
	if sawRefusal {
		c.session.UnblockWrites()
	}
	c.watchPeerReads(!sawRefusal)
}

// watchPeerReads sets whether the client's reads cause events. If that fails, writes stay blocked.
func (c *Conn) watchPeerReads(on bool) {
	if on != c.watchesReads && c.loop.poll.WatchPeerReads(c.raw, c.client.ID, on) == nil {
		c.watchesReads = on
	}
}
