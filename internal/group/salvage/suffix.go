package salvage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"repld/internal/archive"
	"repld/internal/group/peers"
	"repld/internal/kv/keychange"
	"repld/internal/operate/admin"
	"repld/internal/recovery"
	"repld/wal"
)

// PeerSuffix is the path that serves a quarantined suffix to the active. The response has the
// metadata in a header, followed by the frames as stored on disk.
const (
	PeerSuffix           = "/peer/v1/diverged/"
	suffixMetadataHeader = "Repld-About"
)

// RegisterHandlers registers the peer calls of this package on mux.
func (sv *Service) RegisterHandlers(mux *http.ServeMux) {
	mux.HandleFunc("GET "+PeerSuffix+"{name}", sv.serveSuffix)
}

// suffix is a log range that the history lacks. A node has quarantined it, or the archive has it.
type suffix struct {
	node     string // "" for the archive
	from, to wal.Position
	// fork is the last position in the history. The records between it and from belong to the
	// range of a later restore.
	fork  wal.Position
	bytes int64
	// walk calls fn for each frame after fork. It returns nil if fn returns [archive.ErrStop].
	walk func(ctx context.Context, fn func(*wal.Frame) error) error
}

func quarantinedSuffix(node string, d wal.Diverged) suffix {
	return suffix{node: node, from: d.From, to: d.To, fork: d.From, bytes: d.Bytes}
}

// eachRecord calls fn for each record after the fork.
func (x suffix) eachRecord(ctx context.Context, fn func(wal.Record, keychange.Record)) error {
	return x.walk(ctx, func(f *wal.Frame) error {
		return f.Each(func(r wal.Record) error {
			changes, err := keychange.DecodeWithOrigin(r, f.Time)
			if err == nil {
				fn(r, changes)
			}
			return err
		})
	})
}

// findSuffix looks for a suffix on the given node, in the archive, and on the other data nodes.
func (sv *Service) findSuffix(ctx context.Context, node, name string) (suffix, error) {
	x, firstErr := sv.suffixOf(ctx, node, name)
	if firstErr == nil {
		return x, nil
	}
	undone, archiveErr := sv.undone(ctx)
	if u, found := archive.FindUndone(undone, name); found {
		return archivedSuffix(u), nil
	}
	for _, other := range slices.Concat([]string{sv.o.Node}, sv.o.Others()) {
		if other == node {
			continue
		}
		if x, err := sv.suffixOf(ctx, other, name); err == nil {
			return x, nil
		}
	}
	if archiveErr != nil {
		return x, fmt.Errorf("no node has supplied %q, and the archive cannot be read: %w", name, archiveErr)
	}
	return x, firstErr
}

// suffixOf returns the suffix that a node has quarantined under name.
func (sv *Service) suffixOf(ctx context.Context, node, name string) (suffix, error) {
	if node == sv.o.Node {
		d, err := sv.quarantined(name)
		return sv.localSuffix(d), err
	}
	var d wal.Diverged
	ctx, cancel := context.WithTimeout(ctx, peerSuffixTimeout)
	defer cancel()
	resp, err := sv.getSuffix(ctx, node, name)
	if err != nil {
		return suffix{}, err
	}
	defer resp.Body.Close()
	if err := json.Unmarshal([]byte(resp.Header.Get(suffixMetadataHeader)), &d); err != nil {
		return suffix{}, fmt.Errorf("quarantined range %s of %s: %w", name, node, err)
	}
	x := quarantinedSuffix(node, d)
	fetch := func(ctx context.Context, from wal.Position, fn func(*wal.Frame) error) error {
		resp, err := sv.getSuffix(ctx, node, name)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		return recovery.FromStream(ctx, resp.Body, d.To)(from, fn)
	}
	failed := fmt.Errorf("quarantined range %s of %s", name, node)
	x.walk = func(ctx context.Context, fn func(*wal.Frame) error) error {
		return recovery.WithStallLimit(ctx, peerSuffixTimeout, failed, fetch)(d.From, fn)
	}
	return x, nil
}

// peerSuffixTimeout limits the wait for a peer that may have a suffix.
const peerSuffixTimeout = 30 * time.Second

func (sv *Service) getSuffix(ctx context.Context, node, name string) (*http.Response, error) {
	resp, err := sv.o.Peers.Get(ctx, node, PeerSuffix+url.PathEscape(name))
	if err != nil {
		return nil, fmt.Errorf("fetch quarantined records from %s: %w", node, err)
	}
	return resp, nil
}

// quarantined finds a local suffix by name. The name is untrusted, so only names from the directory
// listing are opened.
func (sv *Service) quarantined(name string) (wal.Diverged, error) {
	saved, listErr := wal.ListDiverged(sv.o.FS, sv.o.DivergedDir)
	for _, d := range saved {
		if sv.o.FS.PathBase(d.Path) == name {
			return d, nil
		}
	}
	unknown := admin.UsageErrorf("node %s has no quarantined log range named %q; "+
		"see replctl salvage list", sv.o.Node, name)
	return wal.Diverged{}, errors.Join(unknown, listErr)
}

func (sv *Service) localSuffix(d wal.Diverged) suffix {
	x := quarantinedSuffix(sv.o.Node, d)
	x.walk = func(ctx context.Context, fn func(*wal.Frame) error) error {
		return recovery.FromQuarantine(ctx, sv.o.FS, d.Path)(d.From, fn)
	}
	return x
}

// serveSuffix sends a suffix to a peer that runs a salvage.
func (sv *Service) serveSuffix(w http.ResponseWriter, r *http.Request) {
	d, err := sv.quarantined(r.PathValue("name"))
	if err != nil {
		peers.WriteError(w, http.StatusNotFound, err)
		return
	}
	about, err := json.Marshal(d)
	if err != nil {
		peers.WriteError(w, http.StatusInternalServerError, err)
		return
	}
	w.Header().Set(suffixMetadataHeader, string(about))
	err = sv.localSuffix(d).walk(r.Context(), func(f *wal.Frame) error {
		if _, err := w.Write(f.Bytes); err != nil {
			return archive.ErrStop
		}
		return nil
	})
	if err != nil { // the reader detects the missing frames
		sv.o.Logger.Error("failed to send quarantined records", "name", r.PathValue("name"), "error", err)
	}
}
