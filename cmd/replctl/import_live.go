package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"repld/internal/base/bytesize"
	"repld/internal/operate/admin"
	"repld/internal/redis/psyncclient"
)

// runLiveImport starts a live import and shows its progress until the active has nearly caught up.
func (a *app) runLiveImport(ctx context.Context, address string, o importOptions) error {
	if o.merge || o.leaveOut || o.check {
		return usageError("--check, --merge and --leave-out apply only to files: create one with redis-cli SAVE, and check that")
	}
	s, err := psyncclient.ParseSource(address)
	if err != nil {
		return usageError("%v", err)
	}
	req := admin.FollowRequest{Do: admin.FollowBegin, Addr: s.Addr, User: s.User, TLS: s.TLS, Announce: o.sentinel}
	for _, f := range []struct {
		from string
		to   *string
	}{{o.password, &req.PasswordFile}, {o.ca, &req.CA}} {
		if f.from != "" {
			if *f.to, err = filepath.Abs(f.from); err != nil {
				return err
			}
		}
	}
	if o.handBack {
		req.Do = admin.FollowHandBack
		return a.sendFollowRequest(ctx, req)
	}
	return a.withNode(ctx, func(ctx context.Context, c *admin.Client) error {
		r, status, err := a.beginLiveImport(ctx, c, req)
		if err != nil {
			return err
		}
		tick := time.NewTicker(500 * time.Millisecond)
		defer tick.Stop()
		last := time.Time{}
		for r.Problem == "" && !(r.Linked && r.Behind >= 0 && r.Behind < caughtUpBytes) {
			select {
			case <-tick.C:
			case <-ctx.Done():
				return fmt.Errorf("%w: the import continues in the background; see replctl import --status", context.Cause(ctx))
			}
			next, err := status(ctx)
			var fault *admin.Error
			if errors.As(err, &fault) && fault.Code != admin.CodeNoActive {
				return err
			} else if err != nil {
				continue // there may be an active again soon
			}
			if r = next; a.now().Sub(last) >= time.Second {
				last = a.now()
				a.showProgress(liveImportProgress(r, last))
			}
		}
		return a.emitLiveImport(r)
	})
}

// caughtUpBytes is the replication lag below which a live import counts as caught up.
const caughtUpBytes = 1 << 20

func liveImportProgress(r admin.FollowResult, now time.Time) admin.Event {
	if !r.Loading && r.Behind < 0 {
		return admin.Event{Message: "waiting for " + r.Source}
	}
	if !r.Loading {
		return admin.Event{Message: fmt.Sprintf("replicating from %s, %s behind", r.Source, bytesize.Format(r.Behind))}
	}
	rate := float64(r.Read) / max(now.Sub(r.Since).Seconds(), 0.001)
	if r.Size == 0 || rate == 0 {
		return admin.Event{Message: fmt.Sprintf("%s loaded, %s/s", bytesize.Format(r.Read), bytesize.Format(int64(rate)))}
	}
	return admin.Event{Message: fmt.Sprintf("%s of %s loaded, %s/s", bytesize.Format(r.Read), bytesize.Format(r.Size), bytesize.Format(int64(rate))), Percent: 100 * float64(r.Read) / float64(r.Size)}
}

// emitLiveImport prints the status of a live import, and fails if the import has a problem.
func (a *app) emitLiveImport(r admin.FollowResult) error {
	if err := a.emit(r, func(w io.Writer) { printLiveImport(w, r) }); err != nil || r.Problem == "" {
		return err
	}
	return exitSilently(exitError)
}

func printLiveImport(w io.Writer, r admin.FollowResult) {
	switch {
	case r.Problem != "":
		fmt.Fprintln(w, r.Problem)
	case r.HandedBack:
		fmt.Fprintf(w, "this cluster refuses writes: they are handed back to %s\n", r.Source)
	case r.Linked && r.Behind >= 0 && r.Sharded != nil:
		fmt.Fprintf(w, "replicating from all shards of %s, %s behind. To open this cluster to clients, stop the writers and run replctl import --cut-over\n", r.Source, bytesize.Format(r.Behind))
	case r.Linked && r.Behind >= 0:
		fmt.Fprintf(w, "replicating from %s, %s behind. Clients can read from this cluster. To move writes here, run replctl import --cut-over\n", r.Source, bytesize.Format(r.Behind))
	case r.Linked:
		fmt.Fprintf(w, "replicating from %s\n", r.Source)
	case r.Loading:
		fmt.Fprintf(w, "loading the snapshot of %s: %s so far\n", r.Source, bytesize.Format(r.Read))
	default:
		fmt.Fprintf(w, "connecting to %s\n", r.Source)
	}
}

// sendFollowRequest implements --status, --cut-over, --hand-back and --abort.
func (a *app) sendFollowRequest(ctx context.Context, req admin.FollowRequest) error {
	return a.withNode(ctx, func(ctx context.Context, c *admin.Client) error {
		if handled, err := a.controlShardedImport(ctx, c, req); handled {
			return err
		}
		r, err := admin.Follow.Call(ctx, c, req, a.showProgress)
		if err != nil {
			return err
		}
		if req.Do == admin.FollowStatus {
			return a.emitLiveImport(r)
		}
		return a.emit(r, func(w io.Writer) {
			switch {
			case req.Do == admin.FollowCutOver:
				fmt.Fprintln(w, "cut-over complete: this cluster accepts writes, and the old server refuses writes")
			case r.Done && r.HandedBack:
				fmt.Fprintln(w, "this cluster accepts writes again; it does not have the writes made to Redis since the hand-back")
			case req.Do == admin.FollowForceAbort:
				fmt.Fprintln(w, "the imported keys are removed, except those of a --merge; "+
					"if the old server refuses writes, send it REPLICAOF NO ONE")
			case req.Do == admin.FollowAbort:
				fmt.Fprintln(w, "live import aborted: the imported keys are removed, and the old server is unchanged")
			default:
				printLiveImport(w, r)
			}
		})
	})
}
