package group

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

// Usage serves [admin.Usage]. It scans a snapshot, and yields to clients as a digest does.
func (a API) Usage(ctx context.Context, req admin.UsageRequest, emit func(admin.Event)) (admin.UsageResult, error) {
	status := a.NodeStatus()
	st, err := a.State.Acquire()
	if err != nil {
		return admin.UsageResult{}, err
	}
	defer a.State.Release()
	sn, err := st.Snapshot()
	if err != nil {
		return admin.UsageResult{}, err
	}
	sn.ThrottleWhile(a.digests.Busy)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	report, scanned, shown := usage.NewReport(req), int64(0), time.Now()
	err = sn.WalkKeySizes(ctx, int64(a.o.Limits.DigestRate), []byte(req.Prefix), func(k kv.KeySize) {
		report.Add(k)
		if scanned++; time.Since(shown) < time.Second {
			return
		}
		if _, err := a.State.Acquire(); err != nil {
			cancel(err) // a reseed or a shutdown waits for the snapshot
			return
		}
		a.State.Release()
		progress := admin.Event{Message: fmt.Sprintf("%d keys scanned", scanned)}
		if req.Prefix == "" {
			progress.Percent = 100 * float64(scanned) / float64(max(status.Keys, scanned))
		}
		emit(progress)
		shown = time.Now()
	})
	out := report.Finish()
	out.Node, out.LSN, out.SizeLimit = a.o.Name, sn.Position().LSN, status.SizeLimit
	out.Disk = admin.DiskUsage{State: status.StateBytes, Log: status.LogBytes, Checkpoints: admin.ValueOrZero(status.Checkpoints).Extra}
	if disk, err := a.o.FS.GetDiskUsage(a.o.Dir); err == nil {
		out.Disk.Free = int64(disk.AvailBytes)
	}
	return out, errors.Join(cmp.Or(context.Cause(ctx), err), sn.Close())
}
