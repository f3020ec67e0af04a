package builder

import (
	"cmp"
	"errors"
	"path/filepath"
	"time"

	"repld/internal/base/datadir"
	"repld/wal"
)

// firstSegment is the size of the first file of the log. It is small because a sealed group waits
// while it is filled with zeros. The node creates the next one at its configured size.
const firstSegment = 64 << 10

// initLog starts a new log at the state's position, appends the needed records of a partial frame,
// and makes the state durable.
func (r *restorer) initLog(id datadir.Identity) error {
	at := r.state.Applied()
	if r.state.Point.Partial != nil {
		at.Epoch = cmp.Or(at.Epoch, r.state.Point.Partial.Epoch) // for the first frame of the log
	}
	log, _, err := wal.Open(wal.Options{FS: r.FS, Dir: filepath.Join(r.dir, datadir.Log),
		Identity:     wal.Identity{Cluster: r.Cluster, Group: r.Group, Incarnation: id.IncarnationBytes()},
		SegmentBytes: firstSegment, Logger: r.Logger})
	if err != nil {
		return err
	}
	err = log.Reset(r.state.Applied(), wal.SaveOptions{})
	if err == nil && r.state.Point.Partial != nil {
		err = r.applyPartialFrame(log, at)
	}
	if err = errors.Join(err, log.Close()); err != nil {
		return err
	}
	return r.state.Flush()
}

// applyPartialFrame appends the records of the partial frame up to the target to the new log, and
// applies them.
func (r *restorer) applyPartialFrame(log *wal.Log, at wal.Position) error {
	w, err := log.NewWriter(wal.WriterOptions{Epoch: at.Epoch, Now: func() time.Time { return r.state.Point.Time }})
	if err != nil {
		return err
	}
	err = r.state.Point.Partial.Each(func(rec wal.Record) error {
		if rec.LSN > r.state.Point.LSN {
			return nil
		}
		_, err := w.Append(rec.Kind, rec.Payload)
		return err
	})
	if err = errors.Join(err, w.Close()); err != nil {
		return err
	}
	for lsn := at.LSN + 1; lsn <= r.state.Point.LSN; {
		f, err := log.FrameAt(lsn)
		if err != nil {
			return err
		}
		if err := r.state.Apply([]*wal.Frame{f}); err != nil {
			return err
		}
		lsn = f.Last() + 1
	}
	return nil
}
