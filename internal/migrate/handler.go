package migrate

import (
	"context"
	"errors"
	"io"
	"net"
	"strconv"
	"time"

	"repld/internal/operate/admin"
	"repld/internal/redis/backend"
	"repld/internal/redis/psyncclient"
	"repld/internal/redis/rdb"
	"repld/internal/redis/rdbconv"
	"repld/wal"
)

// Group is the replication group whose data a Handler imports and exports.
type Group interface {
	// Active reports whether this node accepts client writes.
	Active() bool
	// RemoteEpochHolder returns the other node that holds the epoch, or "" if there is none.
	RemoteEpochHolder() string
	// View returns a view of the committed state, as a client would see it.
	View(now time.Time) (backend.View, error)
}

// Forwarder sends a request to another node's admin API. It relays the events to emit and returns
// the final one.
type Forwarder interface {
	Forward(ctx context.Context, peer, path string, req any, emit func(admin.Event)) (admin.Event, error)
	ForwardBody(ctx context.Context, peer, path string, body io.Reader, emit func(admin.Event)) (admin.Event, error)
}

// Handler serves the import and export calls of the admin API. All fields are required.
type Handler struct {
	Node     string // the name of this node
	Importer *Importer
	Group    Group
	Peers    Forwarder
	Applied  func() wal.Position // returns the position of the state
}

var _ admin.ImportExportHandler = (*Handler)(nil)

// Import implements admin.ImportExportHandler. A standby forwards the file to the active.
func (h *Handler) Import(ctx context.Context, req admin.ImportRequest, file io.Reader) (admin.ImportResult, error) {
	if !h.Group.Active() {
		active := h.Group.RemoteEpochHolder()
		if active == "" {
			return admin.ImportResult{}, &admin.Error{Code: admin.CodeNoActive, Message: "cannot import: there is no active node; see replctl status"}
		}
		end, err := h.Peers.ForwardBody(ctx, active, req.Path(), file, func(admin.Event) {})
		return admin.ValueOrZero(end.Import), err
	}
	began := time.Now()
	done, err := h.Importer.LoadRDB(ctx, file, FileOptions{Name: req.Name, Merge: req.Merge, LeaveOut: req.LeaveOut})
	out := admin.ImportResult{Keys: done.Keys, Libraries: done.Libraries, Expired: done.Expired, LeftOut: done.LeftOut, Seconds: time.Since(began).Seconds()}
	if errors.Is(err, ErrBusy) || errors.Is(err, ErrNotEmpty) {
		err = &admin.Error{Code: admin.CodeRefused, Message: err.Error()}
	}
	return out, err
}

// Export implements admin.ImportExportHandler.
func (h *Handler) Export(_ context.Context, req admin.ExportRequest, file io.Writer) (admin.ExportResult, error) {
	out := admin.ExportResult{Node: h.Node}
	v, err := h.Group.View(time.Now())
	if err != nil {
		return out, err
	}
	out.LSN = h.Applied().LSN
	if err = v.Pin(); err == nil {
		f := rdb.NewWriter(file, req.FieldTTLs)
		out.Keys, err = rdbconv.Save(v, f, nil)
		if err == nil {
			out.Bytes, err = f.End()
		}
	}
	return out, errors.Join(err, v.Close())
}

// Follow implements admin.ImportExportHandler. A standby forwards the request to the active.
func (h *Handler) Follow(ctx context.Context, req admin.FollowRequest, emit func(admin.Event)) (out admin.FollowResult, err error) {
	if !h.Group.Active() {
		active := h.Group.RemoteEpochHolder()
		if active == "" {
			return out, &admin.Error{Code: admin.CodeNoActive, Message: "cannot run a live import: there is no active node; see replctl status"}
		}
		end, err := h.Peers.Forward(ctx, active, admin.PathFollow, req, emit)
		return admin.ValueOrZero(end.Follow), err
	}
	source := psyncclient.Source{Addr: req.Addr, User: req.User, PasswordFile: req.PasswordFile, TLS: req.TLS, CA: req.CA, Announce: req.Announce}
	say := func(line string) { emit(admin.Event{Message: line}) }
	if req.Announce != "" && !isHostPort(req.Announce) {
		return out, admin.UsageErrorf("%q: want the HOST:PORT at which the Redis reaches the active's client.tcp", req.Announce)
	}
	switch req.Do {
	case admin.FollowBegin:
		err = h.Importer.StartLiveImport(ctx, source, req.ID)
	case admin.FollowInspect:
		out.Sharded, err = h.Importer.ShardedState(ctx)
		return out, err
	case admin.FollowCatchUp, admin.FollowSeal, admin.FollowOpen:
		if out.Sharded, err = h.Importer.CutOverStep(ctx, req); err == nil {
			return out, nil
		}
	case admin.FollowHandBack:
		err = h.Importer.HandBack(ctx, source, say)
	case admin.FollowCutOver:
		if err = h.Importer.CutOver(ctx, req.Announce, say); err == nil {
			return admin.FollowResult{Done: true}, nil
		}
	case admin.FollowAbort, admin.FollowForceAbort:
		o := AbortOptions{Force: req.Do == admin.FollowForceAbort, ID: req.ID}
		if out.HandedBack, err = h.Importer.Abort(ctx, o, say); err == nil {
			out.Done = true
			return out, nil
		}
	case admin.FollowStatus:
	default:
		return out, admin.UsageErrorf("unknown action %q: want begin, status, cut-over, hand-back, abort or force-abort", req.Do)
	}
	if err == nil {
		var s SourceStatus
		s, err = h.Importer.Status(ctx)
		out = admin.FollowResult{Source: s.Source, Loading: s.Loading, Linked: s.Linked, Read: s.Read, Size: s.Size, Since: s.Since, Offset: s.Offset, Behind: s.Behind, Problem: s.Problem, HandedBack: s.HandedBack, Sharded: s.Sharded}
	}
	if errors.Is(err, ErrBusy) || errors.Is(err, ErrNotEmpty) || errors.Is(err, ErrNoImport) {
		err = &admin.Error{Code: admin.CodeRefused, Message: err.Error()}
	}
	return out, err
}

// isHostPort reports whether addr consists of a host and a valid port number.
func isHostPort(addr string) bool {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || host == "" {
		return false
	}
	n, err := strconv.Atoi(port)
	return err == nil && n > 0 && n <= 65535
}
