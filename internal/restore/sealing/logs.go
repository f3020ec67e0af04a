package sealing

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"

	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/group/restore/rules"
	"repld/internal/restore/builder"
	"repld/internal/restore/copies"
	"repld/wal"
)

// framesRequest is the request of callFrames.
type framesRequest struct {
	Seal  rules.Seal `json:"seal"`
	Aside string     `json:"aside,omitempty"` // see [rules.Copy]
	After wal.LSN    `json:"after"`
}

// readLog calls fn with the requested frames of a log on this node. Without a seal, they may not be
// committed.
func (s *Service) readLog(req framesRequest, fn func(*wal.Frame) error) error {
	l, ledgerErr := s.ledger()
	aside, err := s.o.Aside()
	if err := errors.Join(ledgerErr, err); err != nil {
		return err
	}
	lifted := req.Seal.Attempt != "" && !slices.Contains(l.Seals, req.Seal)
	if lifted || !slices.Contains(append(aside, ""), req.Aside) {
		return errors.New("the caller has not sealed that copy")
	}
	_, err = s.o.ReadLog(cmp.Or(req.Aside, s.o.Data), func(f *wal.Frame) error {
		if f.Last() <= req.After {
			return nil
		}
		return fn(f)
	})
	return err
}

// archivedLog returns the frames in the group's own archive, if that has the restored history.
func (a *attempt) archivedLog(ctx context.Context) builder.Frames {
	return func(at wal.Position, fn func(*wal.Frame) error) error {
		if a.own == nil || !a.facts.OwnArchive || !a.facts.Archive.End.Ahead(at) {
			return nil
		}
		return copies.WalkArchive(ctx, a.own, at, fn)
	}
}

// committedLog returns the frames of the best log that are final even without a seal.
func (a *attempt) committedLog(ctx context.Context) builder.Frames {
	node, _ := a.facts.BestLog()
	return func(at wal.Position, fn func(*wal.Frame) error) error {
		return a.bestLog(ctx)(at, func(f *wal.Frame) error {
			if f.Last() > a.asked.machines[node].Committed {
				return archive.ErrStop
			}
			return fn(f)
		})
	}
}

// bestLog returns the frames of the most advanced copy.
func (a *attempt) bestLog(ctx context.Context) builder.Frames {
	node, c := a.facts.BestLog()
	return func(at wal.Position, fn func(*wal.Frame) error) error {
		if !c.End.Ahead(at) {
			return nil
		}
		req := framesRequest{Seal: a.seal, Aside: c.Aside, After: at.LSN}
		err := a.fetchFrames(ctx, node, req, func(r io.Reader) error {
			for at != c.End {
				f, err := wal.ReadFrame(r, wal.MaxFrameBytes)
				if err != nil {
					return err
				}
				if f.First != at.LSN+1 || f.Prev != at.Hash {
					return errors.New("it has been trimmed, or has other records")
				}
				if err := fn(f); err != nil {
					return err
				}
				at = f.End()
			}
			return nil
		})
		if err == nil || errors.Is(err, archive.ErrStop) {
			return nil
		}
		return fmt.Errorf("the log of %s after LSN %d: %w", node, at.LSN, err)
	}
}

func (a *attempt) fetchFrames(
	ctx context.Context, node string, req framesRequest, read func(io.Reader) error,
) error {
	if to, ok := a.asked.trusted[node]; ok {
		return a.call(ctx, to, callFrames, req, func(r io.Reader) error { return read(bufio.NewReader(r)) })
	}
	if node != a.self.Node {
		return errors.New("it is not a known data node")
	}
	r, w := io.Pipe()
	defer r.Close()
	go func() {
		w.CloseWithError(a.readLog(req, func(f *wal.Frame) error {
			_, err := w.Write(f.Bytes)
			return err
		}))
	}()
	return read(r)
}

// undoneLog returns the frames that follow from, and their end. It prefers a sealed log to the
// archive.
func (a *attempt) undoneLog(ctx context.Context, from wal.Position) ([]builder.Frames, wal.Position) {
	_, best := a.facts.BestLog()
	switch archived := a.facts.Archive.End; {
	case a.facts.OwnArchive && archived.Ahead(best.End):
		return []builder.Frames{a.archivedLog(ctx)}, archived
	case best.Start.LSN > from.LSN:
		return []builder.Frames{a.archivedLog(ctx), a.bestLog(ctx)}, best.End
	}
	return []builder.Frames{a.bestLog(ctx)}, best.End
}

// quarantine saves the records that follow the copy in that copy, where salvage finds them (R9). It
// returns their name.
func (a *attempt) quarantine(ctx context.Context) (name string, err error) {
	room := int64(math.MaxInt64) // a file system that reports no usage fails when it is full
	if usage, err := a.o.FS.GetDiskUsage(a.dir); err == nil {
		room = (int64(usage.AvailBytes) - a.o.DiskReserve) / 2 // the restored group needs space too
	}
	at := a.logStart
	logs, end := a.undoneLog(ctx, at)
	if !end.Ahead(at) || end.LSN <= at.LSN {
		return "", errors.New("no log continues the restored records")
	}
	suffix := wal.Diverged{
		Cluster: a.o.Cluster, Group: a.o.Group, From: at, To: end, Reason: rules.UndoneReason,
	}
	dir := filepath.Join(a.o.Files(a.dir), datadir.Diverged)
	saved, err := wal.WriteDiverged(a.o.FS, dir, suffix, func(write func(*wal.Frame) error) error {
		save := func(f *wal.Frame) error {
			at = f.End()
			room -= f.Size()
			if room < 0 {
				return errors.New("the disk is too full for it")
			}
			return write(f)
		}
		for _, log := range logs {
			if err := log(at, save); err != nil {
				return err
			}
		}
		if at != end {
			return fmt.Errorf("the log ends at LSN %d instead of %d", at.LSN, end.LSN)
		}
		return nil
	})
	if err != nil {
		return "", err
	}
	return filepath.Base(saved.Path), nil
}
