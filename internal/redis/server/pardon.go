package server

import (
	"time"

	"repld/internal/base/sockio"
)

// A client of a unix socket that has read a refusal before it sends more is not barred any longer (see refusal.go). The kernel knows: what it has not read yet is
// still counted as ours. Clients read only after they have sent their whole pipeline, so if first all replies are read, and then nothing of theirs is left to be read,
// whatever comes later was sent by somebody who knows. Over TCP nobody can tell.

const (
	firstPardon = time.Millisecond
	lastPardon  = 256 * time.Millisecond
)

// pardonIn looks in a while whether the client, which is idle now, has read its refusal. The caller holds turn.
func (d *driver) pardonIn(wait time.Duration) {
	if d.session.info.Unix && d.pardoning == 0 {
		d.pardoning = wait
		time.AfterFunc(wait, func() { d.loop.post(d) })
	}
}

// pardon lifts the bar if the client has read its refusal. The caller holds turn, and the phase is idle.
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
