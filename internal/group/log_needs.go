package group

import (
	"slices"

	"repld/replicate"
	"repld/wal"
)

// firstLSNForArchive returns the first LSN that this node has to archive, now or after a failover
// (R26). It gives up the latter when disk space is low, because a full standby can stop all writes.
func (g *Group) firstLSNForArchive() (wal.LSN, bool) {
	if lsn, archives := g.Archiver.FirstNeededLSN(); archives {
		return lsn, true
	}
	mayTakeOver := g.o.Archive.Enabled() && !g.o.Ship.Enabled()
	free, known := g.Store.FreeBytes()
	hasRoom := !known || free > int64(g.o.WAL.Retain+g.o.Disk.Reserve)
	return g.Comparer.FirstUnarchivedLSN(), mayTakeOver && hasRoom && !g.Store.DiskFull()
}

// knowsLogNeeds reports whether this node knows which records all standbys and the archive still
// need. Only the active can, and only while every standby streams from it. An absent lagged standby
// would otherwise return to a snapshot, and lose the chance of a rollback.
func (g *Group) knowsLogNeeds() bool {
	if _, known := g.Archiver.FirstNeededLSN(); g.o.Archive.Enabled() && !known {
		return false
	}
	streams := g.Sender.Standbys()
	return !slices.ContainsFunc(g.o.DataPeers(), func(peer string) bool {
		return !slices.ContainsFunc(streams, func(s replicate.StandbyStatus) bool {
			return s.Name == peer && s.Purpose == replicate.Follow && s.State == replicate.StateStream
		})
	})
}
