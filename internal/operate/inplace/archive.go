package inplace

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"repld/internal/archive"
	"repld/internal/archive/restore"
	"repld/internal/operate/admin"
	"repld/internal/operate/shardrestore"
	"repld/wal"
)

// archivePatience is how much longer than archive.interval a restore waits for the archive.
const archivePatience = 30 * time.Second

// unknownEnd stands for the end of a log that exists, but that the node cannot ask for.
const unknownEnd = wal.LSN(math.MaxUint64)

// awaitArchive waits until the group's archive has the writes before the target time, because
// --force gives up only later ones (R26). It returns the LSN that a copy must reach if the archive
// ends before that time, or 0 if the copy replaces no records of the archive's history.
func (r *Restore) awaitArchive(ctx context.Context, o restore.Options) (needed wal.LSN, err error) {
	owners, err := o.Archive.Owners(ctx)
	if err != nil {
		return 0, err
	}
	if needed, ask, err := r.assessArchive(owners, o.ToTime); !ask {
		return needed, err
	}
	var progress archiveProgress
	for began, told := time.Now(), false; ; told = true {
		st, err := r.o.Node.ForGroup(r.group).Status(ctx, false)
		if err != nil {
			return 0, err
		}
		needed, wait := progress.observe(st, r.current.CurrentMembers(), time.Since(o.ToTime))
		if !wait || time.Since(began) > r.o.Group.ArchiveInterval+archivePatience {
			return needed, nil
		}
		if !told {
			o.Progress("waiting until the archive has the writes before the target time", 0)
		}
		if err := awaitNextPoll(ctx); err != nil {
			return 0, err
		}
	}
}

// assessArchive returns the result of awaitArchive for an archive of the histories in owners, or
// ask if that depends on the status of the group. toTime is zero for other kinds of target.
func (r *Restore) assessArchive(owners []string, toTime time.Time) (needed wal.LSN, ask bool, err error) {
	g := r.current
	hasData := r.o.Node != nil && g.State != admin.SlotsUnknown && g.State != admin.SlotsUnclaimed
	holdsGroup := slices.ContainsFunc(owners, func(id string) bool { return slices.Contains(g.Histories, id) })
	switch {
	case hasData && toTime.After(time.Now()):
		return 0, false, admin.RefusedErrorf("the target time %s is in the future, and %s has data, so nothing was changed; "+
			"check the time zone", toTime.UTC().Format(time.RFC3339), r.group)
	case hasData && len(g.Histories) == 0 && !toTime.IsZero():
		return unknownEnd, false, nil // the data is on a node that this one does not ask
	case !hasData && r.record.Forced && !toTime.IsZero():
		return unknownEnd, false, nil // --force admits the copy although a node may have data
	case r.o.FromOwnArchive && hasData && !holdsGroup && len(owners) > 0 && len(g.Histories) > 0:
		return 0, false, admin.RefusedErrorf("the archive holds an earlier history of %s, and none of its current writes, "+
			"so nothing was changed; to return to that history, name it with --generation", r.group)
	case holdsGroup && r.o.Latest && g.Open && g.State == admin.SlotsServing:
		return 0, false, shardrestore.RefuseLatest(r.group)
	}
	return 0, holdsGroup && hasData && !toTime.IsZero(), nil
}

// checkEnd refuses a copy that ends before the target time and before needed, the result of
// awaitArchive.
func (r *Restore) checkEnd(copied restore.Result, needed wal.LSN) error {
	if copied.Ends.IsZero() || copied.Position.LSN >= needed {
		return nil
	}
	return admin.RefusedErrorf("the archive may lack writes from before the target time, so nothing was replaced; "+
		"see replctl status %s on a node that has its data, or give those up too with --to-lsn %d --force", r.group, copied.Position.LSN)
}

// archiveProgress decides from successive statuses of a group whether its archive has the writes
// before a target time.
type archiveProgress struct {
	activeEnd wal.LSN // the end of the active's log in the first status that had an active
	highest   wal.LSN // the highest LSN that a node has reported as durable
}

// observe returns the LSN that a copy must reach, and whether waiting may let the archive reach it.
// age is how long ago the target time was.
func (p *archiveProgress) observe(st admin.ClusterStatus, members []admin.GroupMember, age time.Duration) (needed wal.LSN, wait bool) {
	for _, n := range st.Nodes {
		p.highest = max(p.highest, n.Durable.LSN)
		if n.Node == st.Active && p.activeEnd == 0 {
			p.activeEnd = n.End.LSN
		}
	}
	for _, n := range st.Nodes {
		a := n.Archive
		if a == nil || !a.Archives || a.Error != "" || st.Active == "" {
			continue
		}
		// A node measures its lag against its own commit LSN. That of a standby may be far behind.
		current := n.Node == st.Active && (a.LagRecords == 0 || a.LagSeconds < age.Seconds())
		if a.Archived.LSN != 0 && (current || p.activeEnd != 0 && a.Archived.LSN >= p.activeEnd) {
			return a.Archived.LSN, false
		}
		wait = true
	}
	for _, m := range members {
		asked := slices.ContainsFunc(st.Nodes, func(n admin.NodeStatus) bool { return n.Node == m.Node && n.Error == "" })
		// Without an active, the members that answer may all be behind.
		if !wait && (m.Online || p.activeEnd == 0) && !m.Witness && !asked {
			return unknownEnd, false
		}
	}
	return p.highest, wait
}

// addArchivedHistories records that the copy replaces the history that it comes from, and the one
// that the group's own archive holds. If they are the same, a stopped node also gets its end.
func (r *Restore) addArchivedHistories(ctx context.Context, source *archive.Archive) error {
	ids, err := source.Owners(ctx)
	if err != nil {
		return err
	}
	if r.o.Group.OpenArchive != nil {
		own, err := r.o.Group.OpenArchive(ctx)
		var more []string
		if err == nil {
			more, err = own.Owners(ctx)
		}
		same := slices.ContainsFunc(more, func(id string) bool { return slices.Contains(ids, id) })
		if same && r.o.Node == nil {
			if r.record.ArchiveEnd, err = own.End(ctx); err != nil {
				return err
			}
		}
		if ids = append(ids, more...); err != nil && !errors.Is(err, archive.ErrNotFound) {
			r.o.Copy.Progress("warning: the group's own archive cannot be read, and may refuse the restored group: "+err.Error(), 0)
		}
	}
	r.record.Replaces = slices.Compact(slices.Sorted(slices.Values(append(ids, r.record.Replaces...))))
	return nil
}
