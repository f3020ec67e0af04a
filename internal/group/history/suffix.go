package history

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"repld/internal/group/peers"
	"repld/internal/kv/keychange"
	"repld/internal/operate/admin"
	"repld/wal"
)

// PeerSuffix is the path that serves a quarantined suffix to the active. The response has the
// metadata in a header, followed by the frames as stored on disk.
const (
	PeerSuffix           = "/peer/v1/diverged/"
	suffixMetadataHeader = "Repld-About"
)

// RegisterHandlers registers the peer calls of this package on mux.
func (h *History) RegisterHandlers(mux *http.ServeMux) {
	mux.HandleFunc("GET "+PeerSuffix+"{name}", h.serveSuffix)
	mux.HandleFunc("POST "+peerReceipt, peers.JSONHandler(h.checkLocalReceipt))
}

// suffixReader reads a quarantined log range frame by frame, from this node or a peer.
type suffixReader struct {
	metadata wal.Diverged
	next     func() (*wal.Frame, error) // returns io.EOF after the last frame
	close    func() error
}

// eachRecord calls fn for each remaining record.
func (s *suffixReader) eachRecord(ctx context.Context, fn func(wal.Record, keychange.Record)) error {
	for ctx.Err() == nil {
		f, err := s.next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := f.Each(func(r wal.Record) error {
			changes, err := keychange.DecodeWithOrigin(r, f.Time)
			if err == nil {
				fn(r, changes)
			}
			return err
		}); err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

// openSuffix opens the suffix that node has quarantined under name.
func (h *History) openSuffix(ctx context.Context, node, name string) (*suffixReader, error) {
	if node == "" || node == h.o.Node {
		return h.openLocalSuffix(name)
	}
	resp, err := h.o.Peers.Get(ctx, node, PeerSuffix+url.PathEscape(name))
	if err != nil {
		return nil, fmt.Errorf("fetch quarantined records from %s: %w", node, err)
	}
	s := &suffixReader{close: resp.Body.Close}
	if err := json.Unmarshal([]byte(resp.Header.Get(suffixMetadataHeader)), &s.metadata); err != nil {
		return nil, errors.Join(fmt.Errorf("quarantined range %s of %s: %w", name, node, err), s.close())
	}
	pos := s.metadata.From
	s.next = func() (*wal.Frame, error) {
		if pos == s.metadata.To {
			return nil, io.EOF
		}
		f, err := wal.ReadFrame(resp.Body, wal.MaxFrameBytes)
		if err == nil && (f.First != pos.LSN+1 || f.Prev != pos.Hash) {
			err = fmt.Errorf("%w: frame of LSN %d after %s", wal.ErrCorrupt, f.First, pos)
		}
		if err != nil {
			return nil, fmt.Errorf("quarantined range %s of %s after LSN %d: %w", name, node, pos.LSN, err)
		}
		pos = f.End()
		return f, nil
	}
	return s, nil
}

// openLocalSuffix opens a local suffix by name. The name is untrusted, so only names from the
// directory listing are opened.
func (h *History) openLocalSuffix(name string) (*suffixReader, error) {
	saved, listErr := wal.ListDiverged(h.o.FS, h.o.DivergedDir)
	for _, d := range saved {
		if h.o.FS.PathBase(d.Path) != name {
			continue
		}
		r, err := wal.OpenDiverged(h.o.FS, d.Path)
		if err != nil {
			return nil, err
		}
		return &suffixReader{metadata: d, next: r.Next, close: r.Close}, nil
	}
	return nil, errors.Join(admin.UsageErrorf("node %s has no quarantined log range named %q; see replctl salvage list", h.o.Node, name), listErr)
}

// serveSuffix sends a suffix to a peer that runs a salvage.
func (h *History) serveSuffix(w http.ResponseWriter, r *http.Request) {
	s, err := h.openLocalSuffix(r.PathValue("name"))
	if err != nil {
		peers.WriteError(w, http.StatusNotFound, err)
		return
	}
	defer s.close()
	about, err := json.Marshal(s.metadata)
	if err != nil {
		peers.WriteError(w, http.StatusInternalServerError, err)
		return
	}
	w.Header().Set(suffixMetadataHeader, string(about))
	for {
		f, err := s.next()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil { // the reader detects the missing frames
			h.o.Logger.Error("failed to send quarantined records", "name", r.PathValue("name"), "error", err)
			return
		}
		if _, err := w.Write(f.Bytes); err != nil {
			return
		}
	}
}
