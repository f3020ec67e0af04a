package group

import (
	"errors"
	"fmt"

	"repld/internal/operate/admin"
	"repld/replicate"
	"repld/snapshot"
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

// estimateNewCopy predicts the seeding of an empty node that is configured like this one.
func (g *Group) estimateNewCopy() *admin.CopyEstimate {
	s := g.NodeStatus()
	bytes, log := s.StateBytes, 2*int64(g.o.WAL.SegmentSize)
	if s.Start.LSN == 0 { // it copies the log instead of a snapshot
		bytes, log = 0, log+s.LogBytes
		for _, segment := range g.Log.Segments() {
			bytes += segment.Bytes
		}
	}
	return admin.EstimateCopy(s, bytes, snapshot.SpaceNeeded(s.StateBytes, g.o.headroom())+int64(g.o.Disk.Reserve)+log)
}
