package migrate

import (
	"context"
	"errors"
	"io"
	"net"
	"strconv"
	"time"

	"repld/internal/operate/admin"
	"repld/internal/redis/psyncclient"
)

// Handler serves the import calls of the admin API.
type Handler struct{ Importer *Importer }

// Register makes s serve the calls.
func (h *Handler) Register(s *admin.Server) {
	admin.HandleImport(s, h.importFile)
	admin.Follow.Handle(s, h.follow)
}

// importFile loads an RDB file on the active.
func (h *Handler) importFile(ctx context.Context, req admin.ImportRequest, file io.Reader) (admin.ImportResult, error) {
	began := time.Now()
	done, err := h.Importer.LoadRDB(ctx, file, FileOptions{Name: req.Name, Merge: req.Merge, LeaveOut: req.LeaveOut})
	out := admin.ImportResult{Keys: done.Keys, Libraries: done.Libraries, Expired: done.Expired, LeftOut: done.LeftOut, Seconds: time.Since(began).Seconds()}
	return out, markRefusal(err)
}

// markRefusal gives the errors that have changed nothing their admin code.
func markRefusal(err error) error {
	if errors.Is(err, ErrNotEmpty) {
		return &admin.Error{Code: admin.CodeRefused, Message: err.Error(), Reason: admin.ReasonNotEmpty}
	}
	for _, refusal := range []error{ErrBusy, ErrNoImport, ErrResharding} {
		if errors.Is(err, refusal) {
			return &admin.Error{Code: admin.CodeRefused, Message: err.Error()}
		}
	}
	return err
}

// follow controls a live import on the active.
func (h *Handler) follow(ctx context.Context, req admin.FollowRequest, emit func(admin.Event)) (out admin.FollowResult, err error) {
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
	return out, markRefusal(err)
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
