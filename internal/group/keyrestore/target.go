package keyrestore

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"repld/internal/archive"
	"repld/internal/operate/admin"
	"repld/internal/recovery"
	"repld/wal"
)

// FindTarget implements [admin.FindKeyTarget].
func (s *Service) FindTarget(
	ctx context.Context, req admin.KeyTargetRequest, emit func(admin.Event),
) (out admin.KeyTarget, _ error) {
	ctx, cancel := s.whileActive(ctx)
	defer cancel()
	if err := cmp.Or(s.checkTarget(req), checkDatabases(req.Databases), s.checkStart(req.Start)); err != nil {
		return out, err
	}
	search, err := s.search(ctx, req, progressOf(emit))
	if err != nil {
		return out, err
	}
	return admin.KeyTarget{
		LSN: search.LSN, Time: search.Time.UTC(), Hash: search.At.Hash,
		Databases: search.Databases(), Matches: search.Bursts, Unsearched: search.Unsearched(),
		Undo: s.undoSpan(req.Start, search.Time),
	}, nil
}

func (s *Service) checkTarget(req admin.KeyTargetRequest) error {
	switch {
	case req.ToLSN == 0 && req.ToTime.IsZero() && req.Before == "":
		return admin.UsageErrorf("the request has no target")
	case req.ToLSN > req.Start.LSN:
		return admin.UsageErrorf("LSN %d is after the end of the log at LSN %d", req.ToLSN, req.Start.LSN)
	case req.ToTime.After(s.o.Now().Add(archive.FutureSlack)):
		return admin.UsageErrorf("%s is in the future; check its time zone", req.ToTime.Format(time.RFC3339))
	}
	return nil
}

// search returns a search that has found the target.
func (s *Service) search(
	ctx context.Context, req admin.KeyTargetRequest, progress recovery.Progress,
) (*recovery.Search, error) {
	// The time of the target is that of its frame, so the search includes it.
	after := max(cmp.Or(req.ToLSN, req.After), 1) - 1
	from, logs, err := s.o.History.Seek(ctx, after, cmp.Or(req.ToTime, req.Since), req.Start.LSN)
	if err != nil {
		return nil, fmt.Errorf("%w; the node's own log is enough for a recent --since or --to-time", err)
	}
	search, err := recovery.NewSearch(recovery.Target{
		LSN: req.ToLSN, Time: req.ToTime, Before: req.Before, After: req.After, Since: req.Since,
		Databases: req.Databases,
	}, recovery.PointAt(from, time.Time{}))
	if err != nil {
		return nil, err
	}
	pace := pacer{busy: s.o.Busy}
	firstCounts := req.After != 0 || !req.Since.IsZero()
	err = search.Scan(from, req.Start.LSN, progress, func(f *wal.Frame) bool {
		pace.yield(ctx)
		found := search.Bursts
		return !firstCounts || found == nil || f.Time.Sub(found[0].Last) <= recovery.BurstPause
	}, logs...)
	if err := cmp.Or(context.Cause(ctx), err); err != nil {
		return nil, err
	}
	return search, s.checkFound(req, search, from)
}

// checkFound refuses a search that has not seen the records on both sides of the target.
func (s *Service) checkFound(req admin.KeyTargetRequest, search *recovery.Search, from wal.Position) error {
	if err := search.Check(s.o.Now()); err != nil {
		return admin.RefusedErrorf("%v; %s", err, recovery.RemedyWrongTimes)
	}
	for _, u := range search.Unread {
		if u.First == search.LSN+1 {
			return admin.RefusedErrorf("the target may be among records that cannot be read (%s); "+
				"to use the state before them, give --to-lsn %d", u, search.LSN)
		}
	}
	isOlder := req.Before == "" && search.LSN == from.LSN && req.ToLSN != from.LSN
	if isOlder || search.LSN == 0 {
		return s.errTooOld(fmt.Errorf("the log begins at LSN %d", from.LSN+1))
	}
	return nil
}

// errTooOld is the refusal of a target for which this node has no base or no log.
func (s *Service) errTooOld(cause error) error {
	remedy := "replctl backup check shows which points the archive has"
	if s.o.History.Archived == nil {
		remedy = "without an archive, the target must follow a checkpoint that replctl checkpoints " +
			"shows as usable; if another node has an older one, switch over to it"
	}
	return &admin.Error{
		Code: admin.CodeRefused, Reason: admin.ReasonTargetTooOld,
		Message: fmt.Sprintf("node %s cannot go back to the target: %v; %s", s.o.Node, cause, remedy),
	}
}

// undoSpan says how long the state at start can be built. earlier is a time before it.
func (s *Service) undoSpan(start wal.Position, earlier time.Time) (span admin.UndoSpan) {
	log := s.o.Store.Log
	if span.Archived = s.o.History.Archived != nil; span.Archived {
		if log.End() == start {
			earlier = s.o.Now()
		} else if next, err := log.TimeOf(start.LSN + 1); err == nil {
			earlier = next
		}
		if s.o.ArchiveRetain > 0 {
			span.Until = earlier.Add(s.o.ArchiveRetain).UTC()
		}
		return span
	}
	var base wal.LSN
	for _, c := range s.o.Store.Ring.List() {
		if base == 0 && c.Position.LSN <= start.LSN {
			base = c.Position.LSN
			span.Until = s.endOfCheckpoint(c.Created)
		}
	}
	span.LogBytes = s.o.LogRetain
	for _, segment := range log.Segments() {
		if segment.Last > base {
			span.LogBytes = max(0, span.LogBytes-segment.Bytes)
		}
	}
	return span
}

// endOfCheckpoint returns when scheduled checkpoints displace one at the earliest, or zero if never.
func (s *Service) endOfCheckpoint(created time.Time) time.Time {
	c := s.o.Checkpoints
	if c.Every == 0 {
		return time.Time{}
	}
	life := time.Duration(c.Count-1) * c.Every
	return created.Add(min(life, cmp.Or(c.Age, life))).UTC()
}
