package server

import (
	"time"

	"repld/internal/base/maxprocs"
)

// Finding out that a key is on the disk takes ten times the CPU time of a cached read. A connection
// that has recently needed the disk will probably need it again, so its requests are executed by a
// separate goroutine of its event loop. Requests for cached keys then do not queue behind them.

const (
	coldPeriod   = 100 * time.Millisecond // how long a connection is cold after a miss
	coldQueueLen = 1024
)

// queueIfCold passes a cold connection to coldLoop after a batched read, and reports whether it
// did. The connection stays in phaseBatched. The caller must hold d.mu and must have called
// finishRead, which would otherwise overwrite the poller events that arrive meanwhile.
func (l *eventLoop) queueIfCold(d *driver) bool {
	if d.session.clock >= d.session.coldUntil {
		return false
	}
	select {
	case l.cold <- d:
		return true
	default:
		return false
	}
}

// coldLoop is the goroutine that executes the requests of cold connections.
func (l *eventLoop) coldLoop() {
	for {
		select {
		case d := <-l.cold:
			end := maxprocs.BeginBusy()
			for d.afterColdQueue(); len(l.cold) > 0; {
				(<-l.cold).afterColdQueue()
			}
			end()
		case <-l.srv.loopsEnd:
			return
		}
	}
}

func (d *driver) afterColdQueue() {
	d.mu.Lock()
	defer d.mu.Unlock()
	defer d.recoverPanic()
	if d.session.info.CloseRequested.Load() {
		d.closeConnAndSession() // its requests must not run after those that followed CLIENT KILL
		return
	}
	d.session.leftInQueue = d.hangup
	d.runUntilWait(false, nil)
	d.finishDeferredClose()
}
