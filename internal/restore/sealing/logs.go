package sealing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/group/restore/rules"
	"repld/internal/recovery"
	"repld/wal"
)

// framesRequest is the request of callFrames.
type framesRequest struct {
	Seal  rules.Seal `json:"seal"`
	Aside string     `json:"aside,omitempty"` // see [rules.Copy]
	After wal.LSN    `json:"after"`
	// Restored, if set, is the history of an uncommitted copy. It selects the frames with which
	// that was completed.
	Restored string `json:"restored,omitempty"`
}

// readLog calls fn with the requested frames of a log on this node. Without a seal, they may not be
// committed.
func (s *Service) readLog(req framesRequest, fn func(*wal.Frame) error) error {
	if req.Restored != "" {
		return s.readCompletion(req, fn)
	}
	l, ledgerErr := s.ledger()
	aside, err := s.o.Aside()
	if err := errors.Join(ledgerErr, err); err != nil {
		return err
	}
	lifted := req.Seal.Attempt != "" && !slices.Contains(l.Seals, req.Seal)
	if lifted || !slices.Contains(append(aside, ""), req.Aside) {
		return errors.New("the caller has not sealed that copy")
	}
	_, err = s.o.ReadLogAfter(cmp.Or(req.Aside, s.o.Data), req.After, fn)
	return err
}

func (s *Service) readCompletion(req framesRequest, fn func(*wal.Frame) error) error {
	if err := s.checkRestoring(req.Restored); err != nil {
		return err
	}
	dir := filepath.Join(s.o.Files(s.o.Restoring()), datadir.Unarchived)
	return archive.Unarchived{FS: s.o.FS, Dir: dir}.Each(func(f *wal.Frame) error {
		if f.Last() <= req.After {
			return nil
		}
		return fn(f)
	})
}

// archivedLog returns the frames in the group's own archive, if that has the restored history.
func (a *attempt) archivedLog(ctx context.Context) archive.Frames {
	return func(at wal.Position, fn func(*wal.Frame) error) error {
		if a.own == nil || !a.facts.OwnArchive || !a.facts.Archive.End.Ahead(at) {
			return nil
		}
		return recovery.FromArchive(ctx, a.own.Log)(at, fn)
	}
}

// committedLog returns the frames of the best log that are final even without a seal.
func (a *attempt) committedLog(ctx context.Context) archive.Frames {
	node, _ := a.facts.BestLog()
	return recovery.UpTo(a.bestLog(ctx), a.asked.machines[node].Committed)
}

// bestLog returns the frames of the most advanced copy.
func (a *attempt) bestLog(ctx context.Context) archive.Frames {
	node, c := a.facts.BestLog()
	return a.logOf(ctx, node, c)
}

// logOf returns the frames of a copy on a node.
func (a *attempt) logOf(ctx context.Context, node string, c rules.Copy) archive.Frames {
	return func(at wal.Position, fn func(*wal.Frame) error) error {
		if !c.End.Ahead(at) {
			return nil
		}
		req := framesRequest{Seal: a.seal, Aside: c.Aside, After: at.LSN}
		err := errors.New("it is not a known data node")
		if to, ok := a.asked.trusted[node]; ok {
			err = a.call(ctx, to, callFrames, req, func(r io.Reader) error {
				return recovery.FromStream(ctx, r, c.End)(at, fn)
			})
		} else if node == a.self.Node {
			read := func(_ wal.Position, fn func(*wal.Frame) error) error { return a.readLog(req, fn) }
			err = recovery.UpTo(archive.Checked(ctx, read), c.End.LSN)(at, fn)
		}
		if err != nil {
			return fmt.Errorf("the log of %s: %w", node, err)
		}
		return nil
	}
}
