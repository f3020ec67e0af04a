package conn

import "time"

// releaseDelay is how long a connection is idle before it frees the buffers that have grown. An
// event loop notices that when it checks timeouts, and a dedicated goroutine by a read deadline.
const releaseDelay = 2 * time.Second

// hasSpareBuffers reports whether a connection that waits for input has something to free.
func (c *Conn) hasSpareBuffers() bool {
	return !c.session.Input().HasPartialRequest() && c.session.HasSpareBuffers()
}

func (c *Conn) releaseBuffers() {
	c.session.ReleaseBuffers()
	c.buf = nil
	if len(c.presence.ahead) == 0 {
		c.presence.ahead = nil
	}
}
