package sealing

import (
	"archive/tar"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sync/errgroup"

	"repld/internal/base/durable"
	"repld/internal/base/maxprocs"
	"repld/internal/recovery"
)

const (
	transferBuffer = 256 << 10
	// writebackBytes limits the unwritten data of a file, for which a sync of the log may wait.
	writebackBytes = 8 << 20
	// maxSyncs limits the received files that are being synced.
	maxSyncs = 2
)

// checkRestoring returns an error unless this node has an uncommitted copy with that history.
func (s *Service) checkRestoring(history string) error {
	if s.o.History(s.o.Restoring()) != history {
		return errors.New("the restored copy has been discarded")
	}
	return nil
}

// serveState takes no lock. The caller works for [Service.Prepare], which holds that of the copy.
func (s *Service) serveState(
	ctx context.Context, w http.ResponseWriter, from string, body *json.Decoder,
) error {
	req, err := s.decodePrepare(from, body)
	if err != nil {
		return err
	}
	dir := s.o.State(s.o.Restoring())
	names, err := s.o.FS.List(dir)
	if err := errors.Join(s.checkRestoring(req.History), err); err != nil {
		return err
	}
	_ = http.NewResponseController(w).Flush() // fails only if the caller has left
	defer maxprocs.BeginLong()()
	out := tar.NewWriter(w)
	buffer := make([]byte, transferBuffer)
	for _, name := range names {
		if err := s.sendFile(ctx, out, filepath.Join(dir, name), buffer); err != nil {
			s.o.Logger.Warn("did not send all of the restored state", "peer", from, "error", err)
			return nil // the caller detects that files are missing
		}
	}
	_ = out.Close()
	return nil
}

func (s *Service) sendFile(ctx context.Context, out *tar.Writer, path string, buffer []byte) error {
	f, err := s.o.FS.Open(path, vfs.SequentialReadsOption)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if err := out.WriteHeader(&tar.Header{Name: filepath.Base(path), Size: info.Size()}); err != nil {
		return err
	}
	if g := s.open.Load(); g != nil { // the setting may have been reloaded
		s.bulk.Set(g.own(ctx).BulkRate, transferBuffer)
	}
	_, err = io.CopyBuffer(out, s.bulk.Reader(ctx, io.LimitReader(f, info.Size())), buffer)
	return err
}

// receiveState durably copies the files of the coordinator. It does not check their contents.
func (p *preparation) receiveState(ctx context.Context) error {
	if err := errors.Join(p.checkSpace(p.req.Bytes), durable.MakeDir(p.o.FS, p.dir)); err != nil {
		return err
	}
	t := transfer{preparation: p, buffer: make([]byte, transferBuffer)}
	t.report = p.options().Progress.Throttled()
	t.syncs.SetLimit(maxSyncs)
	err := p.call(ctx, p.coordinator, callState, p.req, func(r io.Reader) error {
		return t.receiveAll(tar.NewReader(r))
	})
	if err := errors.Join(err, t.syncs.Wait()); err != nil {
		return fmt.Errorf("copy the state of %s: %w", p.coordinator.Node, err)
	}
	return durable.SyncDir(p.o.FS, p.dir)
}

// transfer is one run of [preparation.receiveState].
type transfer struct {
	*preparation
	buffer   []byte
	received int64 // bytes
	report   func(message string, share float64)
	syncs    errgroup.Group
}

func (t *transfer) receiveAll(in *tar.Reader) error {
	for {
		header, err := in.Next()
		switch {
		case errors.Is(err, io.EOF) && t.received == t.req.Bytes:
			return nil
		case err != nil:
			return err
		case !filepath.IsLocal(header.Name) || filepath.Base(header.Name) != header.Name:
			return fmt.Errorf("%q is not the name of a file", header.Name)
		}
		if err := t.receiveFile(in, header.Name, header.Size); err != nil {
			return err
		}
	}
}

func (t *transfer) receiveFile(in io.Reader, name string, size int64) error {
	if err := t.checkSpace(size); err != nil { // the group writes to the disk too
		return err
	}
	f, err := t.o.FS.Create(filepath.Join(t.dir, name), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	f = vfs.NewSyncingFile(f, vfs.SyncingFileOptions{BytesPerSync: writebackBytes})
	for size > 0 {
		part := t.buffer[:min(size, transferBuffer)]
		if _, err = io.ReadFull(in, part); err == nil {
			_, err = f.Write(part)
		}
		if err != nil {
			return errors.Join(err, f.Close())
		}
		size -= int64(len(part))
		t.received += int64(len(part))
		t.report("receiving the tables", recovery.Share(t.received, t.req.Bytes))
	}
	t.syncs.Go(func() error { return errors.Join(f.Sync(), f.Close()) })
	return nil
}
