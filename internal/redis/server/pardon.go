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
	firstPardon = time.Millisecond
	lastPardon  = 256 * time.Millisecond
)

// scheduleUnblock schedules a check of whether the idle client has read its refusal. The caller
// must hold d.mu.
func (d *driver) pardonIn(wait time.Duration) {
	if d.session.info.Unix && d.pardoning == 0 {
		d.pardoning = wait
		time.AfterFunc(wait, func() { d.loop.post(d) })
	}
}

// unblockWrites allows writes again if the client has read the retryable error that blocked them.
// The caller must hold d.mu, and the connection must be idle.
func (d *driver) pardon() {
	waited := d.pardoning
	if d.pardoning = 0; waited == 0 || d.session.barred == nil {
		return
	}
	knows := false
	err := d.raw.Control(func(fd uintptr) { knows = sockio.Quiet(fd) && d.session.in.Buffered() == 0 })
	if err != nil || !knows {
		d.pardonIn(min(2*waited, lastPardon))
		return
	}
	d.session.barred = nil
}
