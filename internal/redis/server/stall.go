package server

import (
	"sync"
	"sync/atomic"

	"repld/internal/base/membudget"
	"repld/internal/base/sockio"
	"repld/internal/redis/info"
)

// linkGraceChecks is the number of checks, one a second, for which a link may wait for its standby
// before it counts as stalled. The standby may itself be waiting for memory.
const linkGraceChecks = 55

// stallDetector tells the memory budget whether a session waits for its client in vain (R29). Time
// in which the client waits for the node does not count. It is safe for concurrent use.
type stallDetector struct {
	client  *info.Client
	account *membudget.Account
	serving atomic.Bool // the session has commands to answer
	waiting atomic.Bool // it waits for memory, and reads nothing meanwhile

	mu struct {
		sync.Mutex
		unread int           // output in the queue, when it was last observed
		pushed int           // the part of it, at most, that was queued without backpressure
		socket sockio.Queues // at the last check
		read   bool          // since the last check, the client has read, or first been able to
		idle   int           // checks since the session was last serving
	}
}

// setServing records whether the session has commands to answer.
func (d *stallDetector) setServing(serving bool) {
	if d.serving.Load() == serving {
		return
	}
	if !serving {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.mu.idle = 0
	}
	d.serving.Store(serving)
}

// observe is called before and after replies are queued, so that they hide no progress.
func (d *stallDetector) observe() {
	if d.client.OutputQueue() != nil {
		d.addPushed(0)
	}
}

// addPushed is called before n bytes are queued without backpressure.
func (d *stallDetector) addPushed(n int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, unread := d.client.OutputQueue().Unsent()
	if unread < d.mu.unread || (d.mu.unread == 0 && unread > 0) {
		d.mu.read = true
	}
	d.mu.unread = unread
	d.mu.pushed = min(d.mu.pushed, unread) + n
	d.account.SetPushed(d.mu.pushed)
}

// check reports whether the client has stalled since the last check. One without unread replies
// first gets grace more checks.
func (d *stallDetector) check(grace int, socket sockio.Queues) bool {
	d.observe()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.idle++
	read := d.mu.read || socket.DrainedSince(d.mu.socket)
	d.mu.read, d.mu.socket = false, socket
	switch {
	case read:
		return false
	case d.waiting.Load() && socket.Unread > 0:
		return false // the client may read only after it has sent everything
	case d.mu.unread > 0:
		return true
	}
	return !d.serving.Load() && d.mu.idle > 1+grace
}
