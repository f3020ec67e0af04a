package keyspace

import (
	"sync"

	"repld/wal"
)

// Event is one keyspace notification.
type Event struct {
	Class    Class
	Name     string
	Database int
	Key      string
}

// eventQueue holds the events of appended records, in log order, until those records are visible.
type eventQueue struct {
	sync.Mutex
	applied wal.LSN
	last    wal.LSN // LSN of the latest record with events
	waiting []recordEvents
}

type recordEvents struct {
	lsn    wal.LSN
	events []Event
}

// add appends the events of a record. lsn is 0 if the record changed nothing; its events are then
// published with those of the previous record.
func (r *eventQueue) add(lsn wal.LSN, events []Event, publish func([]Event)) {
	r.Lock()
	defer r.Unlock()
	if lsn == 0 {
		lsn = r.last
	}
	if lsn < r.last {
		r.waiting = nil // the log's history has changed
	}
	r.last = lsn
	r.waiting = append(r.waiting, recordEvents{lsn, events})
	r.publish(publish)
}

// publishUpTo publishes the events of the records up to lsn.
func (r *eventQueue) publishUpTo(lsn wal.LSN, publish func([]Event)) {
	r.Lock()
	defer r.Unlock()
	r.applied = lsn
	r.publish(publish)
}

func (r *eventQueue) publish(publish func([]Event)) {
	n := 0
	for ; n < len(r.waiting) && r.waiting[n].lsn <= r.applied; n++ {
		publish(r.waiting[n].events)
	}
	if r.waiting = r.waiting[n:]; len(r.waiting) == 0 {
		r.waiting = nil
	}
}

// dropPending drops the events of records whose outcome is unknown.
func (r *eventQueue) dropPending() {
	r.Lock()
	defer r.Unlock()
	r.waiting = nil
}
