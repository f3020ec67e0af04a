package main

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/base/stall"
	"repld/internal/recovery"
	"repld/wal"
)

// printGeneration prints the archived log of the history that --generation names.
func (a *app) printGeneration(ctx context.Context, q *logQuery) error {
	ar, err := a.openArchive(ctx, &archiveFlags{generation: q.generation})
	if err != nil {
		return err
	}
	log, err := ar.Log(ctx)
	if err != nil {
		return withDamageCode(err)
	}
	a.printLogHeader()
	from, archived, _ := log.Seek(ctx, 0, wal.LSN(q.from), q.after) // fails only with an epoch
	damage, err := a.printFrames(from, q, archived)
	return withDamageCode(cmp.Or(err, damage))
}

// printFrames prints what can be read of logs, and warns of the rest. It advances q.from.
func (a *app) printFrames(from wal.Position, q *logQuery, logs ...archive.Frames) (damage, _ error) {
	unread, err := recovery.Scan(from, func(f *wal.Frame) error {
		err := a.printFrame(f, q)
		if err == nil {
			q.from = max(q.from, uint64(f.Last())+1)
		}
		return err
	}, logs...)
	for _, u := range unread {
		fmt.Fprintf(a.err, "warning: %s\n", u)
		if !u.IsGap() {
			damage = u.Cause
		}
	}
	return damage, err
}

// listingPatience is how long a search waits for the listing of the archive.
const listingPatience = 15 * time.Second

// printWithArchive prints the history of the group in dir from the archive, and its end from dir.
// Unless it is done, the caller prints the rest of the node's log, because the archive is only an
// addition to that.
func (a *app) printWithArchive(ctx context.Context, dir string, q *logQuery) (done bool, _ error) {
	l, err := a.groupLocations(ctx)
	start, needed := startOfLog(dir, q)
	if err != nil || l.ArchiveURL == "" || !needed {
		return false, err
	}
	listing, cancel := context.WithTimeoutCause(ctx, listingPatience, fmt.Errorf("the archive was not listed "+
		"within %s; to wait for it, add --generation N, with the newest N of replctl backup generations",
		listingPatience))
	defer cancel()
	log, err := stall.Call(listing, func() (archive.Log, error) {
		members, membersErr := failover.ReadMembers(vfs.Default, dir)
		o := archiveFlags{}.forGroup(l)
		ar, err := archive.Open(ctx, o.options())
		if err := cmp.Or(membersErr, err); err != nil {
			return archive.Log{}, err
		}
		return ar.LogOf(ctx, members.Cluster.ID, start)
	})
	if err == nil {
		if n := log.Generation(); n > 1 {
			fmt.Fprintf(a.err, "note: to search the writes that a restore has undone, add --generation %d\n", n-1)
		}
		from, archived, _ := log.Seek(ctx, 0, wal.LSN(q.from), q.after) // fails only with an epoch
		if from.LSN >= start.LSN {
			return false, nil
		}
		_, err = a.printFrames(from, q, archived, recovery.FromDir(ctx, vfs.Default, filepath.Join(dir, datadir.Log)))
	}
	if err != nil && ctx.Err() == nil && wal.LSN(q.from) <= start.LSN {
		fmt.Fprintf(a.err, "warning: %s\n", recovery.Unread{First: wal.LSN(max(q.from, 1)), Last: start.LSN, Cause: err})
	}
	return err == nil, context.Cause(ctx)
}

// startOfLog returns the start of the log of the group in dir, and whether records before it can
// match.
func startOfLog(dir string, q *logQuery) (start wal.Position, earlierMayMatch bool) {
	var first *wal.Frame
	// The caller reads the log again, and reports its damage.
	report, _ := wal.Verify(vfs.Default, filepath.Join(dir, datadir.Log), wal.VerifyOptions{
		OnFrame: func(f *wal.Frame) error {
			first = f
			return archive.ErrStop
		},
	})
	start = report.Start
	tooOld := first != nil && !q.after.IsZero() && first.Time.Before(q.after)
	return start, start.LSN > 0 && wal.LSN(q.from) <= start.LSN && !tooOld
}
