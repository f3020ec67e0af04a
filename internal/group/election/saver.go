package election

import (
	"context"
	"time"

	"repld/failover"
)

// A heartbeat may bring an epoch or a setting that this node must persist before it supports the
// sender (R3, R16). If the disk is slow, the heartbeat is answered without that support, so that
// the node is not taken for dead (R34).

type saveRequest struct {
	beat failover.Beat
	done chan struct{}
}

// save persists what is new in b. It returns false if that takes longer than a heartbeat interval.
func (v *Voter) save(b failover.Beat) bool {
	if !v.o.Node.MustSave(b) && !v.o.Members.changesWith(b) {
		return true
	}
	r := saveRequest{beat: b, done: make(chan struct{})}
	late := time.After(v.o.Interval)
	select {
	case v.saves <- r:
	case <-late:
		return false // the next heartbeat repeats it
	}
	select {
	case <-r.done:
		return true
	case <-late:
		return false
	}
}

func (v *Voter) runSaver(ctx context.Context) {
	for {
		select {
		case r := <-v.saves:
			v.o.Node.Save(r.beat)
			v.o.Members.MergeHeartbeat(r.beat)
			close(r.done)
		case <-ctx.Done():
			return
		}
	}
}

// receive handles a heartbeat. It returns the newest one of that peer, and whether it is saved.
func (v *Voter) receive(b failover.Beat) (newest failover.Beat, saved bool) {
	if last, heard := v.peerStates.last(b.Node); !heard || !b.OlderThan(last) {
		saved = v.save(b)
	}
	newest = v.peerStates.update(b, v.handleHeartbeat)
	if b.OlderThan(newest) {
		saved = v.save(newest)
	}
	return newest, saved
}
