package group

import (
	"errors"
	"fmt"

	"repld/internal/group/diskspace"
	"repld/internal/operate/admin"
	"repld/replicate"
	"repld/snapshot"
	"repld/wal"
)

// alarmSeeding is the name prefix of the active's alarms about a standby whose seeding has failed.
const alarmSeeding = "seeding "

// updateSeedingAlarms raises an alarm for each standby from a failed attempt to seed it until it
// has caught up.
func (g *Group) updateSeedingAlarms() {
	for _, p := range g.o.AllNodes() {
		if why := g.Sender.SeedProgress(p.Name).Failure; why != nil && g.Active() && !g.Members.Get().IsOut(p.Name) {
			g.Alarms.Raise(alarmSeeding+p.Name, fmt.Sprintf("seeding %s failed and is retried: %v", p.Name, why))
		} else {
			g.Alarms.Clear(alarmSeeding + p.Name)
		}
	}
}

// isSeedingFailure reports whether a standby's stream ended because it could not get a snapshot.
func isSeedingFailure(err error) bool {
	refusal, refused := errors.AsType[*replicate.RefusedError](err)
	return errors.Is(err, snapshot.ErrNoSpace) || refused && refusal.Code == replicate.CodeSnapshot
}

// catchUpHeadroom returns the function for [replicate.ReceiverOptions.CatchUpHeadroom]. The result
// includes what the records so far will yet take: the next segment, and the state's files. Only a
// new copy is limited. A member that has lost the end of its log must be able to take over again.
func (g *Group) catchUpHeadroom() func() int64 {
	wasBlank := g.Log.End() == wal.Position{}
	return func() int64 {
		if !wasBlank && !g.Members.Get().Joins(g.o.Name) {
			return 0
		}
		return diskspace.Headroom(g.o.DiskReserve) + g.o.SegmentBytes + unflushedBytes(g.Log.Bytes(), g.Store.StateDiskBytes())
	}
}

// unflushedBytes estimates how much of a complete log has not reached the state's files.
func unflushedBytes(log, state int64) int64 { return min(max(log-state, 0), 128<<20) }

// estimateNewCopy predicts the seeding of an empty node that is configured like this one.
func (g *Group) estimateNewCopy() *admin.CopyEstimate {
	s := g.NodeStatus()
	bytes, log := s.StateBytes, 2*g.o.SegmentBytes
	if s.Start.LSN == 0 { // it copies the log instead of a snapshot
		bytes, log = 0, log+s.LogBytes+unflushedBytes(s.LogBytes, s.StateBytes)
		for _, segment := range g.Log.Segments() {
			bytes += segment.Bytes
		}
	}
	return admin.EstimateCopy(s, bytes, snapshot.SpaceNeeded(s.StateBytes, diskspace.Headroom(g.o.DiskReserve))+g.o.DiskReserve+log)
}
