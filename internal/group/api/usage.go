package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"repld/internal/group/usage"
	"repld/internal/kv"
	"repld/internal/operate/admin"
)

// usage serves [admin.Usage]. It scans a snapshot, and yields to clients as a digest does.
func (h *Handlers) usage(ctx context.Context, req admin.UsageRequest, emit func(admin.Event)) (admin.UsageResult, error) {
	status := h.Status.NodeStatus()
	st, err := h.Store.State.Acquire()
	if err != nil {
		return admin.UsageResult{}, err
	}
	defer h.Store.State.Release()
	sn, err := st.Snapshot()
	if err != nil {
		return admin.UsageResult{}, err
	}
	sn.ThrottleWhile(h.Busy)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	report, scanned, shown := usage.NewReport(req), int64(0), time.Now()
	err = sn.WalkKeySizes(ctx, h.Settings.DigestRate, []byte(req.Prefix), func(k kv.KeySize) {
		report.Add(k)
		if scanned++; time.Since(shown) < time.Second {
			return
		}
		if _, err := h.Store.State.Acquire(); err != nil {
			cancel(err) // a reseed or a shutdown waits for the snapshot
			return
		}
		h.Store.State.Release()
		progress := admin.Event{Message: fmt.Sprintf("%d keys scanned", scanned)}
		if req.Prefix == "" {
			progress.Percent = 100 * float64(scanned) / float64(max(status.Keys, scanned))
		}
		emit(progress)
		shown = time.Now()
	})
	out := report.Finish()
	out.Node, out.LSN, out.SizeLimit = h.Settings.Node, sn.Position().LSN, status.SizeLimit
	out.Disk = admin.DiskUsage{State: status.StateBytes, Log: status.LogBytes, Checkpoints: admin.ValueOrZero(status.Checkpoints).Extra}
	if disk, err := h.Settings.FS.GetDiskUsage(h.Settings.Dir); err == nil {
		out.Disk.Free = int64(disk.AvailBytes)
	}
	return out, errors.Join(cmp.Or(context.Cause(ctx), err), sn.Close())
}

// aroundUsage validates the request on the node that receives it.
func aroundUsage(next usageFunc) usageFunc {
	return func(ctx context.Context, req admin.UsageRequest, emit func(admin.Event)) (admin.UsageResult, error) {
		if err := req.Normalize(); err != nil {
			return admin.UsageResult{}, err
		}
		return next(ctx, req, emit)
	}
}
