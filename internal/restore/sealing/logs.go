package sealing

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/group/store"
	"repld/internal/restore/builder"
	"repld/internal/restore/rules"
	"repld/wal"
)

// framesRequest is the request of callFrames.
type framesRequest struct {
	Seal  rules.Seal `json:"seal"`
	Aside string     `json:"aside,omitempty"` // see [rules.Copy]
	After wal.LSN    `json:"after"`
}

// readSealedLog calls fn with the requested frames of a log on this node.
func (s *Shard) readSealedLog(req framesRequest, fn func(*wal.Frame) error) error {
	l, ledgerErr := s.ledger()
	aside, err := s.asideDirs()
	if err := errors.Join(ledgerErr, err); err != nil {
		return err
	}
	if !slices.Contains(l.Seals, req.Seal) || !slices.Contains(append(aside, ""), req.Aside) {
		return errors.New("the caller has not sealed that copy")
	}
	dir := filepath.Join(s.groupDir(cmp.Or(req.Aside, s.o.DataDir)), datadir.Log)
	_, err = wal.Verify(vfs.Default, dir, wal.VerifyOptions{OnFrame: func(f *wal.Frame) error {
		if f.Last() <= req.After {
			return nil
		}
		return fn(f)
	}})
	return err
}

// sealedLog returns the frames of a copy on a sealed node.
func (a *attempt) sealedLog(ctx context.Context, node string, c rules.Copy) builder.Frames {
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
	if to, ok := a.sealed.trusted[node]; ok {
		return a.call(ctx, to, callFrames, req, func(r io.Reader) error { return read(bufio.NewReader(r)) })
	}
	if node != a.self.Node {
		return errors.New("it is not a known data node")
	}
	r, w := io.Pipe()
	defer r.Close()
	go func() {
		w.CloseWithError(a.readSealedLog(req, func(f *wal.Frame) error {
			_, err := w.Write(f.Bytes)
			return err
		}))
	}()
	return read(r)
}

// quarantine saves the records of the best log that follow the copy in that copy, where salvage
// finds them (R9). from is the start of the copy's log.
func (a *attempt) quarantine(ctx context.Context, f rules.Facts, from wal.Position) error {
	node, best := f.BestLog()
	dir := filepath.Join(a.groupDir(a.dir), store.DivergedDir)
	usage, err := vfs.Default.GetDiskUsage(a.dir)
	if err != nil {
		return err
	}
	room := (int64(usage.AvailBytes) - a.o.DiskReserve) / 2 // the restored group needs space too
	suffix := wal.Diverged{
		Cluster: a.o.Cluster, Group: a.o.Group, From: from, To: best.End, Reason: "given up by a restore",
	}
	if !best.End.Ahead(from) || best.End.LSN <= from.LSN {
		return errors.New("they do not continue the restored records")
	}
	_, err = wal.WriteDiverged(vfs.Default, dir, suffix, func(write func(*wal.Frame) error) error {
		return a.sealedLog(ctx, node, best)(from, func(frame *wal.Frame) error {
			room -= frame.Size()
			if room < 0 {
				return errors.New("the disk is too full for it")
			}
			return write(frame)
		})
	})
	return err
}
