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
	start, archived, _ := log.Seek(ctx, 0, wal.LSN(q.from), q.after) // fails only with an epoch
	unread, err := recovery.Scan(start, func(f *wal.Frame) error { return a.printFrame(f, q) }, archived)
	for _, u := range unread {
		fmt.Fprintf(a.err, "warning: %s\n", u)
		if !u.IsGap() {
			err = cmp.Or(err, u.Cause)
		}
	}
	return withDamageCode(err)
}

// printWithArchive prints the history of the group in dir from the archive, and its end from dir.
// It returns the last LSN that it has passed, and whether that is the end. The caller prints the
// rest of the node's log otherwise, because the archive is only an addition to that.
func (a *app) printWithArchive(
	ctx context.Context, dir string, q *logQuery,
) (last wal.LSN, done bool, _ error) {
	l, err := a.groupLocations(ctx)
	start, needed := startOfLog(dir, q)
	if err != nil || l.ArchiveURL == "" || !needed {
		return 0, false, err
	}
	list := func(ctx context.Context) (archive.Log, error) {
		members, err := failover.ReadMembers(vfs.Default, dir)
		if err != nil {
			return archive.Log{}, err
		}
		o := archiveFlags{}.forGroup(l)
		ar, err := archive.Open(ctx, o.options())
		if err != nil {
			return archive.Log{}, err
		}
		return ar.LogOf(ctx, members.Cluster.ID, start)
	}
	var printErr error
	log, err := listPatiently(ctx, list)
	if err == nil {
		if n := log.Generation(); n > 1 {
			fmt.Fprintf(a.err, "note: to search the writes that a restore has undone, add --generation %d\n", n-1)
		}
		from, archived, _ := log.Seek(ctx, 0, wal.LSN(q.from), q.after) // fails only with an epoch
		if from.LSN >= start.LSN {
			return 0, false, nil
		}
		var unread []recovery.Unread
		unread, err = recovery.Scan(from, func(f *wal.Frame) error {
			last = f.Last()
			printErr = a.printFrame(f, q)
			return printErr
		}, archived, recovery.FromDir(ctx, vfs.Default, filepath.Join(dir, datadir.Log)))
		for _, u := range unread {
			fmt.Fprintf(a.err, "warning: %s\n", u)
		}
	}
	if printErr != nil || ctx.Err() != nil {
		return last, true, err
	}
	if err != nil && last < start.LSN {
		fmt.Fprintf(a.err, "warning: LSN %d to %d are not searched: %v\n", last+1, start.LSN, err)
	}
	return last, err == nil, nil
}

// listingPatience is how long a search waits for the listing of the archive.
const listingPatience = 15 * time.Second

// listPatiently also gives up on a file system that hangs, which ignores ctx.
func listPatiently(
	ctx context.Context, list func(context.Context) (archive.Log, error),
) (archive.Log, error) {
	var log archive.Log
	done := make(chan error, 1)
	go func() {
		var err error
		log, err = list(ctx)
		done <- err
	}()
	select {
	case err := <-done:
		return log, err
	case <-time.After(listingPatience):
		return archive.Log{}, fmt.Errorf("the archive was not listed within %s; to wait for it, add "+
			"--generation N, with the newest N of replctl backup generations", listingPatience)
	}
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
