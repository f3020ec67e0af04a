package group

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"repld/internal/kv"
	"repld/internal/migrate"
	"repld/internal/operate/admin"
	"repld/internal/redis/psyncclient"
	"repld/internal/redis/rdb"
	"repld/internal/redis/rdbconv"
)

var _ admin.ImportExportHandler = API{}

// Import implements admin.ImportExportHandler. A standby forwards the file to the active.
func (a API) Import(ctx context.Context, req admin.ImportRequest, file io.Reader) (admin.ImportResult, error) {
	if !a.Active() {
		active := a.OtherHolder()
		if active == "" {
			return admin.ImportResult{}, &admin.Error{Code: admin.CodeNoActive, Message: "cannot import: there is no active node; see replctl status"}
		}
		end, err := a.Peers.ForwardBody(ctx, active, req.Path(), file, func(admin.Event) {})
		return admin.Value(end.Import), err
	}
	began := time.Now()
	done, err := a.Importer.Load(ctx, file, migrate.FileOptions{Name: req.Name, Merge: req.Merge, LeaveOut: req.LeaveOut})
	out := admin.ImportResult{Keys: done.Keys, Libraries: done.Libraries, Expired: done.Expired, LeftOut: done.LeftOut, Seconds: time.Since(began).Seconds()}
	if errors.Is(err, migrate.ErrBusy) || errors.Is(err, migrate.ErrNotEmpty) {
		err = &admin.Error{Code: admin.CodeRefused, Message: err.Error()}
	}
	return out, err
}

// Export implements admin.ImportExportHandler.
func (a API) Export(_ context.Context, req admin.ExportRequest, file io.Writer) (admin.ExportResult, error) {
	out := admin.ExportResult{Node: a.o.Name}
	v, err := NewBackend(a.Group).View(time.Now())
	if err != nil {
		return out, err
	}
	out.LSN = a.State.Applied().LSN
	if err = v.Pin(); err == nil {
		f := rdb.NewWriter(file, req.FieldTTLs)
		out.Keys, err = rdbconv.Save(v, f, nil)
		if err == nil {
			out.Bytes, err = f.End()
		}
	}
	return out, errors.Join(err, v.Close())
}

// alarmImport is raised while a live import cannot replicate from its Redis source.
const alarmImport = "import"

// keyCounts returns the number of keys in each non-empty database.
func (g *Group) keyCounts() (map[int]int64, error) {
	st, err := g.State.Acquire()
	if err != nil {
		return nil, err
	}
	defer g.State.Release()
	v := st.View(time.Now())
	all := map[int]int64{}
	for db := range kv.Databases {
		v.Use(db)
		n, failed := v.Len()
		if err = errors.Join(err, failed); n > 0 {
			all[db] = n
		}
	}
	return all, errors.Join(err, v.Close())
}

// checkSpoolSpace returns an error if a spool file of the given size must not grow further, because
// the log and the state need the remaining disk space.
func (g *Group) checkSpoolSpace(bytes int64) error {
	free, err := g.o.FS.GetDiskUsage(g.o.Dir)
	if err != nil {
		return err
	}
	if least := uint64(2*g.o.DiskReserve + 64<<20); free.AvailBytes < least {
		return fmt.Errorf("only %d MiB of disk space is free, with %d MiB of data from the source buffered on disk; free up disk space", free.AvailBytes>>20, bytes>>20)
	}
	return nil
}

// Follow implements admin.ImportExportHandler. A standby forwards the request to the active.
func (a API) Follow(ctx context.Context, req admin.FollowRequest, emit func(admin.Event)) (out admin.FollowResult, err error) {
	if !a.Active() {
		active := a.OtherHolder()
		if active == "" {
			return out, &admin.Error{Code: admin.CodeNoActive, Message: "cannot run a live import: there is no active node; see replctl status"}
		}
		end, err := a.forward(ctx, active, admin.PathFollow, req, emit)
		return admin.Value(end.Follow), err
	}
	source := psyncclient.Source{Addr: req.Addr, User: req.User, PasswordFile: req.PasswordFile, TLS: req.TLS, CA: req.CA, Announce: req.Announce}
	say := func(line string) { emit(admin.Event{Message: line}) }
	if host, port := HostPort(req.Announce); req.Announce != "" && (host == "" || port <= 0 || port > 65535) {
		return out, admin.Usage("%q: want the HOST:PORT at which the Redis reaches the active's client.tcp", req.Announce)
	}
	switch req.Do {
	case admin.FollowBegin:
		err = a.Importer.Follow(ctx, source)
	case admin.FollowHandBack:
		err = a.Importer.HandBack(ctx, source, say)
	case admin.FollowCutOver:
		if err = a.Importer.CutOver(ctx, req.Announce, say); err == nil {
			return admin.FollowResult{Done: true}, nil
		}
	case admin.FollowAbort, admin.FollowForceAbort:
		o := migrate.AbortOptions{Force: req.Do == admin.FollowForceAbort}
		if out.HandedBack, err = a.Importer.Abort(ctx, o, say); err == nil {
			out.Done = true
			return out, nil
		}
	case admin.FollowStatus:
	default:
		return out, admin.Usage("unknown action %q: want begin, status, cut-over, hand-back, abort or force-abort", req.Do)
	}
	if err == nil {
		var s migrate.SourceStatus
		s, err = a.Importer.Status(ctx)
		out = admin.FollowResult{Source: s.Source, Loading: s.Loading, Linked: s.Linked, Read: s.Read, Size: s.Size, Since: s.Since, Offset: s.Offset, Behind: s.Behind, Problem: s.Problem, HandedBack: s.HandedBack}
	}
	if errors.Is(err, migrate.ErrBusy) || errors.Is(err, migrate.ErrNotEmpty) || errors.Is(err, migrate.ErrNoImport) {
		err = &admin.Error{Code: admin.CodeRefused, Message: err.Error()}
	}
	return out, err
}
