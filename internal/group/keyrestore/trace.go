package keyrestore

import (
	"cmp"
	"context"
	"errors"
	"time"

	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/operate/admin"
	"repld/internal/recovery"
	"repld/snapshot"
	"repld/wal"
)

// trace gives the records between the target and the start to r.fates and r.late. from is the end
// of the last frame that the target has whole.
func (r *run) trace(ctx context.Context, from wal.Position) error {
	if r.req.Before == "" {
		return nil
	}
	var failed error
	var unchecked int64
	first, read, end := r.req.LSN, r.req.LSN, r.req.Start.LSN
	addFrame := func(f *wal.Frame) error {
		from = f.End()
		r.report("reading the writes since the target", recovery.Share(read-first, end-first))
		failed = f.Each(func(record wal.Record) error {
			if record.LSN <= read {
				return nil
			}
			read = record.LSN
			return r.traceRecord(ctx, f, record)
		})
		if unchecked += int64(f.Raw); failed == nil && unchecked > recovery.BatchBytes {
			failed = r.scratchOptions("marks").CheckSpace(2 * unchecked)
			unchecked = 0
		}
		return failed
	}
	// An archive refuses a whole range for one gap, but a gap after the mistake must not hide that.
	unreadable := r.o.History.Frames(ctx, r.req.Through)(from, addFrame)
	if unreadable == nil {
		unreadable = r.o.History.Frames(ctx, end)(from, addFrame)
	}
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(failed, snapshot.ErrNoSpace):
		return admin.RefusedErrorf("node %s has no room for the keys that were written since the target: %v; "+
			"free disk space there, or narrow --keys", r.o.Node, failed)
	case failed != nil:
		return failed
	case read < r.req.Through:
		return admin.RefusedErrorf("the mistake cannot be read after LSN %d: %v; to take the keys that it "+
			"removed later from the target, give --through %[1]d", read, unreadable)
	case read < end:
		r.result.UnreadFrom = read + 1
	}
	r.result.Unselected = r.fates.unselected
	return r.late.finish()
}

func (r *run) traceRecord(ctx context.Context, f *wal.Frame, record wal.Record) error {
	r.pace.yield(ctx)
	if r.began.IsZero() {
		r.began = f.Time
	}
	changes, err := keychange.DecodeWithOrigin(record, f.Time)
	if err == nil {
		err = r.fates.add(record.LSN, changes)
	}
	if err != nil || record.LSN >= r.req.Through {
		return err
	}
	return r.late.add(f, record)
}

// keepLate is for [tracer.keep].
func (r *run) keepLate(name keychange.Name, f fate) error {
	if f.Created && r.req.RefuseCreated {
		return &admin.Error{
			Code: admin.CodeRefused, Reason: admin.ReasonCreatedKeys,
			Message: "keys that were both created and deleted during the matches would return",
		}
	}
	return r.late.keep(name)
}

// inTarget reports whether the target has a key that had not expired when the mistake began.
func (r *run) inTarget(name keychange.Name) (bool, error) {
	v := r.past.View(r.began)
	v.SelectDB(name.Database)
	exists, err := v.Exists([]byte(name.Key))
	return exists, errors.Join(err, v.Close())
}

// traceEarlier gives r.fates the records before the target that count. If it cannot read them all,
// the keys can still return, but the result says so.
func (r *run) traceEarlier(ctx context.Context) error {
	matches, deletions, end := r.req.MatchesSince, r.req.DeletionsSince, r.req.LSN
	since := cmp.Or(matches, deletions)
	if since.IsZero() || r.req.Routine {
		return nil
	}
	if !deletions.IsZero() && deletions.Before(since) {
		since = deletions
	}
	from, logs, unreadable := r.o.History.Seek(ctx, 0, since, end)
	reachesBack := from.LSN == 0 || deletions.IsZero()
	var failed error
	addFrame := func(f *wal.Frame) error {
		reachesBack = reachesBack || f.Time.Before(deletions)
		failed = f.Each(func(record wal.Record) error {
			if r.pace.yield(ctx); record.LSN > end || f.Time.Before(since) {
				return context.Cause(ctx)
			}
			return r.traceEarlierRecord(record, f.Time)
		})
		return failed
	}
	var unread []recovery.Unread
	if unreadable == nil {
		unread, unreadable = recovery.Scan(from, addFrame, logs...)
	}
	if len(unread) > 0 {
		r.result.UnreadFrom = unread[0].First
	} else if unreadable != nil || !reachesBack {
		r.result.UnreadFrom = max(from.LSN, 1)
	}
	return cmp.Or(context.Cause(ctx), failed)
}

func (r *run) traceEarlierRecord(record wal.Record, written time.Time) error {
	changes, err := keychange.DecodeWithOrigin(record, written)
	if since := r.req.MatchesSince; since.IsZero() || written.Before(since) {
		changes.Databases = nil // the search has found that these flushes have cost no selected key
	}
	for _, k := range changes.Keys {
		if written.Before(r.req.DeletionsSince) && !r.fates.mistake.MatchesKey(k) {
			k.Loss = 0
		}
	}
	return cmp.Or(err, r.fates.add(record.LSN, changes))
}

// nameOthers completes the account at the end of a run. It names the keys of which the run has no
// value, and those that have lost something after their verdict.
func (r *run) nameOthers(ctx context.Context) error {
	if r.req.Before == "" {
		return nil
	}
	for _, db := range r.fates.selected.databases {
		err := r.marks.each(db, func(name keychange.Name, m mark) error {
			r.pace.yield(ctx)
			a := account{fate: m.Fate, since: m.Since, routine: r.req.Routine}
			if a.Known {
				r.fates.includeFlushes(db, &a.fate)
			}
			if problem := a.problem(); problem != "" && !m.Named {
				r.nameProblem(problem, name, typeName(a.Type), a)
			}
			return context.Cause(ctx)
		})
		if err != nil {
			return err
		}
		if r.fates.mistake.NamesRemovals() && !r.req.Routine && (r.changed.flushed[db] || len(r.fates.outsideFlushes) > 0) {
			r.result.OtherFlush = true
		}
	}
	return nil
}

func typeName(t kv.Type) string {
	if t == 0 {
		return ""
	}
	return t.String()
}
