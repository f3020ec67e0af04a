package inplace

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"repld/internal/archive"
	"repld/internal/operate/admin"
)

// newRequest states the target and the consent for a copy from source.
func (r *Restore) newRequest(ctx context.Context, source *archive.Archive) (err error) {
	c := r.o.Copy
	req := &admin.RestoreRequest{
		NamedArchive: !r.o.FromOwnArchive, ToLSN: c.ToLSN, ToTime: c.ToTime,
		Force: c.Force || r.o.PlanOnly, GiveUp: r.o.GiveUp, AnyUnreachable: r.o.GiveUp == nil,
	}
	r.record.Request = req
	if req.ToTime.After(time.Now()) {
		req.ToTime = time.Time{} // all that exists is before it
	}
	if req.Source, err = source.Owners(ctx); err != nil || r.o.Group.OpenArchive == nil {
		return err
	}
	own, err := r.o.Group.OpenArchive(ctx)
	if err == nil {
		req.Expected, err = own.Owners(ctx)
	}
	if err != nil && !errors.Is(err, archive.ErrNotFound) {
		c.Progress("warning: the group's own archive cannot be read, and may refuse the restored "+
			"group: "+err.Error(), 0)
	}
	isSource := func(id string) bool { return slices.Contains(req.Source, id) }
	req.OwnArchive = r.o.FromOwnArchive || slices.ContainsFunc(req.Expected, isSource)
	return nil
}

// preview asks the running node what the restore would give up. The consent then covers only the
// machines and histories that it has found.
func (r *Restore) preview(ctx context.Context) (admin.Branch, error) {
	req := r.record.Request
	plan := admin.InstallRequest{Plan: true, Restore: req}
	b, err := admin.InstallRestored.Call(ctx, r.o.Node.ForGroup(r.group), plan, nil)
	if admin.CodeOf(err) == admin.CodeUsage {
		return b, admin.RefusedErrorf("node %s runs an older release than replctl; restart it", r.o.Copy.Node)
	}
	if err != nil {
		return b, err
	}
	req.Expected = b.Replaces
	req.Unreachable, req.AnyUnreachable = b.GivenUp, false
	if len(b.GivenUp) > 0 && !r.o.PlanOnly {
		r.o.Copy.Progress(fmt.Sprintf("warning: writes that are only on %s will be lost",
			strings.Join(b.GivenUp, " and ")), 0)
	}
	return b, nil
}
