package server

import (
	"time"

	"repld/internal/base/sockio"
)

// Writes are unblocked (see write_block.go) for a unix socket client that reads the refusal before
// it sends more. The kernel can tell, because it counts unread bytes against the sender. Clients
// read only after they have sent their whole pipeline. So if all replies have been read and no
// input is pending after that, any later command comes from a client that has seen the refusal.
// This cannot be determined over TCP.

const (
	minUnblockDelay = time.Millisecond
	maxUnblockDelay = 256 * time.Millisecond
)

// scheduleUnblock schedules a check of whether the idle client has read its refusal. The caller
// must hold d.mu.
func (d *driver) scheduleUnblock(wait time.Duration) {
	if d.session.info.Unix && d.unblockDelay == 0 {
		d.unblockDelay = wait
		time.AfterFunc(wait, func() { d.loop.post(d) })
	}
}

// unblockWrites allows writes again if the client has read the retryable error that blocked them.
// The caller must hold d.mu, and the connection must be idle.
func (d *driver) unblockWrites() {
	waited := d.unblockDelay
	if d.unblockDelay = 0; waited == 0 || d.session.writeBlock == nil {
		return
	}
	sawRefusal := false
	err := d.raw.Control(func(fd uintptr) { sawRefusal = sockio.Quiet(fd) && d.session.in.Buffered() == 0 })
	if err != nil || !sawRefusal {
		d.scheduleUnblock(min(2*waited, maxUnblockDelay))
		return
	}
	d.session.writeBlock = nil
}
