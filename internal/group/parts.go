package group

import (
	"repld/internal/group/expiry"
	"repld/internal/group/space"
)

// Each of these hands one part what it needs of the others, and no more. Nothing runs yet.

func (g *Group) newSpace() *space.Watcher {
	return space.New(space.Options{
		FS: g.o.FS, Dir: g.o.Dir, Reserve: g.o.DiskReserve, Store: g.Store, Seq: g.Seq, HoldStream: g.Follower.Hold, Alarms: g.Alarms, Logger: g.logger,
		ActiveFull: func() bool {
			active, heard := g.Voter.Last(g.OtherHolder())
			return heard && active.Full
		},
	})
}

func (g *Group) newExpirer() *expiry.Expirer {
	return expiry.New(expiry.Options{
		Seq: g.Seq, State: g.State, Now: g.clocks.Now, Active: g.Active, Timeless: g.Intake.Timeless, Remove: g.audience.expire, FieldsRemoved: g.audience.fieldsExpired, Logger: g.logger,
	})
}
