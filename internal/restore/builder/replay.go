package builder

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/wal"
)

// These limit the size of a replay batch.
const (
	RestoreBatch  = 4 << 20
	RestoreFrames = 1024
)

// replay applies the archived log up to the target. It fetches the next batch while one is being
// applied.
func (r *restorer) replay(ctx context.Context, path []archive.ReplayStep) error {
	from := r.store.Applied()
	if from != r.result.From {
		return fmt.Errorf("%w: the files of backup %s hold %s, not %s", archive.ErrDamaged, r.result.Backup, from, r.result.From)
	}
	began := time.Now()
	target := r.ToLSN
	if target == 0 {
		target = archive.PathEnd(path, from)
	}
	g, gctx := errgroup.WithContext(ctx)
	batches := make(chan []*wal.Frame, 1)
	g.Go(func() error {
		defer close(batches)
		return r.readFrameBatches(gctx, path, from, batches)
	})
	g.Go(func() error {
		last := time.Now()
		for frames := range batches {
			size := int64(0)
			for _, f := range frames {
				size += int64(len(f.Bytes))
			}
			if err := r.checkSpace("the next part of the log", size); err != nil {
				return err
			}
			if err := r.store.Apply(frames); err != nil {
				return err
			}
			r.result.Time = frames[len(frames)-1].Time
			if at := r.store.Applied().LSN; time.Since(last) > 500*time.Millisecond {
				last = time.Now()
				r.Progress(fmt.Sprintf("replay: lsn %d of %d, %.0f records/s", at, target, float64(at-from.LSN)/time.Since(began).Seconds()), 100*float64(at-from.LSN)/float64(max(target-from.LSN, 1)))
			}
		}
		return nil
	})
	if err := g.Wait(); err != nil {
		return err
	}
	if r.store.Applied().LSN == 0 && r.partialFrame == nil && r.result.Backup == "" {
		return fmt.Errorf("%w: the target is before the earliest recovery point, the first record of cluster %s", ErrNothingArchived, r.Of)
	}
	if !r.ToTime.IsZero() && !r.passedTarget {
		r.result.Ends = r.result.Time
		if r.result.Ends.IsZero() {
			r.result.Ends = r.backupTime // nothing was replayed
		}
	}
	r.result.Replayed = uint64(r.store.Applied().LSN - from.LSN)
	if s := time.Since(began).Seconds(); s > 0 {
		r.result.Rate = float64(r.result.Replayed) / s
	}
	return nil
}

// readFrameBatches sends the frames up to the target to out in batches.
func (r *restorer) readFrameBatches(ctx context.Context, path []archive.ReplayStep, from wal.Position, out chan<- []*wal.Frame) error {
	batches := wal.Batches{MaxBytes: RestoreBatch, MaxFrames: RestoreFrames, Take: func(b []*wal.Frame) error {
		select {
		case out <- b:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}}
	err := r.upToTime(ctx, r.archivedLog(ctx, path))(from, func(f *wal.Frame) error {
		switch {
		case r.ToLSN != 0 && f.First > r.ToLSN:
			r.passedTarget = true
			return archive.ErrStop
		case r.ToLSN != 0 && f.Last() > r.ToLSN:
			r.partialFrame = f
			return archive.ErrStop
		}
		return batches.Add(f)
	})
	if err != nil {
		return err
	}
	return batches.Flush()
}

// initLog starts a new log at the state's position, appends the needed records of a partial frame,
// and makes the state durable.
func (r *restorer) initLog(id datadir.Identity) error {
	at := r.store.Applied()
	if r.partialFrame != nil {
		at.Epoch = cmp.Or(at.Epoch, r.partialFrame.Epoch) // if it is the first frame of the log
	}
	log, _, err := wal.Open(wal.Options{FS: r.FS, Dir: filepath.Join(r.dir, datadir.Log),
		Identity:     wal.Identity{Cluster: r.Cluster, Group: r.Group, Incarnation: id.IncarnationBytes()},
		SegmentBytes: firstSegment, Logger: r.Logger})
	if err != nil {
		return err
	}
	err = log.Reset(r.store.Applied(), wal.SaveOptions{})
	if err == nil && r.partialFrame != nil {
		err = r.applyPartialFrame(log, at)
	}
	if err = errors.Join(err, log.Close()); err != nil {
		return err
	}
	return r.store.Flush()
}

// applyPartialFrame appends the records of partialFrame up to the target to the new log, and
// applies them.
func (r *restorer) applyPartialFrame(log *wal.Log, at wal.Position) error {
	w, err := log.NewWriter(wal.WriterOptions{Epoch: at.Epoch, Now: func() time.Time { return r.partialFrame.Time }})
	if err != nil {
		return err
	}
	err = r.partialFrame.Each(func(rec wal.Record) error {
		if rec.LSN > r.ToLSN {
			return nil
		}
		_, err := w.Append(rec.Kind, rec.Payload)
		return err
	})
	if err = errors.Join(err, w.Close()); err != nil {
		return err
	}
	for lsn := at.LSN + 1; lsn <= r.ToLSN; {
		f, err := log.FrameAt(lsn)
		if err != nil {
			return err
		}
		if err := r.store.Apply([]*wal.Frame{f}); err != nil {
			return err
		}
		lsn = f.Last() + 1
		r.result.Replayed += uint64(f.Count)
	}
	r.result.Time = r.partialFrame.Time
	return nil
}
