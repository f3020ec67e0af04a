package keyspace

import (
	"sync"

	"repld/wal"
)

// Event is one thing that happened to a key.
type Event struct {
	Class    Class
	Name     string
	Database int
	Key      string
}

// row are the events of records that are in the log, in its order, until what they tell is visible.
type row struct {
	sync.Mutex
	applied wal.LSN
	last    wal.LSN // of the newest record with events
	waiting []told
}

type told struct {
	lsn    wal.LSN
	events []Event
}

// add puts the events of a record behind the others. Those of one that turned out to change nothing, whose lsn is 0, come with the record before it.
func (r *row) add(lsn wal.LSN, events []Event, publish func([]Event)) {
	r.Lock()
	defer r.Unlock()
	if lsn == 0 {
		lsn = r.last
	}
	if lsn < r.last {
		r.waiting = nil // the log has another history now
	}
	r.last = lsn
	r.waiting = append(r.waiting, told{lsn, events})
	r.publish(publish)
}

// reached publishes the events up to a record.
func (r *row) reached(lsn wal.LSN, publish func([]Event)) {
	r.Lock()
	defer r.Unlock()
	r.applied = lsn
	r.publish(publish)
}

func (r *row) publish(publish func([]Event)) {
	n := 0
	for ; n < len(r.waiting) && r.waiting[n].lsn <= r.applied; n++ {
		publish(r.waiting[n].events)
	}
	if r.waiting = r.waiting[n:]; len(r.waiting) == 0 {
		r.waiting = nil
	}
}

// forget drops the events of records whose outcome is unknown.
func (r *row) forget() {
	r.Lock()
	defer r.Unlock()
	r.waiting = nil
}
