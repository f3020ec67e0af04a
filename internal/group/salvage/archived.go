package salvage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/base/durable"
	"repld/internal/base/stall"
	"repld/internal/group/restore/rules"
	"repld/internal/operate/admin"
	"repld/internal/recovery"
	"repld/wal"
)

// undone lists the ranges that restores have left in the archive.
func (sv *Service) undone(ctx context.Context) ([]archive.Undone, error) {
	if sv.o.Archive == nil {
		return nil, nil
	}
	ar, err := sv.o.Archive.Open(ctx)
	if errors.Is(err, archive.ErrNotFound) && !sv.o.Restored {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	sv.archiving.Lock()
	defer sv.archiving.Unlock()
	all, err := ar.Undone(ctx, sv.o.HistoryID(), sv.o.Log.Start())
	if err != nil {
		return nil, err
	}
	grown, err := sv.archiveRemainders(ctx, ar, all)
	if err != nil {
		return nil, fmt.Errorf("archive the last records before a restore: %w", err)
	}
	if grown {
		all, err = ar.Undone(ctx, sv.o.HistoryID(), sv.o.Log.Start())
	}
	if len(all) > 0 {
		sv.logs.Lock()
		sv.logs.restored = all[len(all)-1].Time
		sv.logs.Unlock()
	}
	return all, err
}

// archiveRemainders moves the records that a restore on this node has undone before they were
// archived to their generation, where every node finds them. A quarantined copy of a whole range
// stays.
func (sv *Service) archiveRemainders(
	ctx context.Context, ar *archive.Archive, archived []archive.Undone,
) (grown bool, _ error) {
	saved, _ := wal.ListDiverged(sv.o.FS, sv.o.DivergedDir) // Suffixes reports the damaged ones
	for _, d := range saved {
		isPrefix := func(u archive.Undone) bool { return u.From == d.From && d.To.Ahead(u.To) }
		isWhole := d.Reason == rules.UndoneReason && slices.ContainsFunc(archived, isPrefix)
		if d.Reason != rules.UnarchivedReason && !isWhole {
			continue
		}
		err := ar.AppendToReplaced(ctx, d.From, d.To, recovery.FromQuarantine(ctx, sv.o.FS, d.Path))
		if errors.Is(err, archive.ErrHistory) { // they stay a range of their own
			continue
		}
		if err == nil && !isWhole {
			err = durable.RemoveWhole(sv.o.FS, d.Path, d.Path+".tmp")
		}
		if err != nil {
			return grown, err
		}
		grown = true
	}
	return grown, nil
}

func archivedSuffix(u archive.Undone) suffix {
	return suffix{
		from: u.From, to: u.To, fork: u.Fork, bytes: u.Bytes(),
		walk: func(ctx context.Context, fn func(*wal.Frame) error) error {
			return u.Log.Walk(ctx, u.Fork, fn)
		},
	}
}

// archivePatience is how long work that can do without the archive waits for its listing.
const archivePatience = 15 * time.Second

// Suffixes implements [admin.DivergedSuffixes]. The quarantined ranges are also listed while the
// archive cannot be read.
func (sv *Service) Suffixes(ctx context.Context, _ admin.None) ([]admin.DivergedSuffix, error) {
	patient, cancel := context.WithTimeoutCause(ctx, archivePatience, fmt.Errorf("no answer within %s", archivePatience))
	defer cancel()
	undone, archiveErr := stall.Call(patient, func() ([]archive.Undone, error) { return sv.undone(ctx) })
	all, err := ListQuarantined(sv.o.FS, sv.o.DivergedDir, sv.o.Node)
	if err != nil {
		return nil, err
	}
	if archiveErr != nil {
		problem := fmt.Errorf("the writes that restores have undone are not listed, "+
			"because the archive cannot be read: %w", archiveErr)
		for i := range all {
			all[i].Warning = problem.Error()
		}
		if all == nil && sv.o.Restored {
			return nil, problem
		}
	}
	for _, u := range undone {
		if _, err := sv.quarantined(u.Name()); err == nil {
			continue
		}
		all = append(all, admin.DivergedSuffix{
			Name: u.Name(), Generation: u.Generation, From: u.From, To: u.To,
			Records: uint64(u.To.LSN - u.From.LSN), Bytes: u.Bytes(), Reason: rules.UndoneReason,
			Time: u.Time,
		})
	}
	return all, nil
}

// ListQuarantined describes the ranges that a node has quarantined in dir.
func ListQuarantined(files vfs.FS, dir, node string) (all []admin.DivergedSuffix, _ error) {
	saved, err := wal.ListDiverged(files, dir)
	for _, d := range saved {
		all = append(all, admin.DivergedSuffix{
			Node: node, Name: files.PathBase(d.Path), Path: d.Path, From: d.From, To: d.To,
			Records: d.Records, Bytes: d.Bytes, Reason: d.Reason, Time: d.Time,
		})
	}
	return all, err
}
