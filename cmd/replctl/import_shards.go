package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"repld/internal/operate/admin"
	"repld/internal/operate/shardimport"
)

// importGroups returns the groups that a live import covers: all that share the slots, or else the
// group of c.
func (a *app) importGroups(ctx context.Context, c *admin.Client) (groups shardimport.Groups, err error) {
	names, err := shardNames(ctx, c, a.group)
	if err != nil {
		return nil, err
	}
	if names == nil {
		return shardimport.Groups{{Follow: followThrough(c)}}, a.requireGroup(ctx, c)
	}
	for _, name := range names {
		groups = append(groups, shardimport.Group{Name: name, Follow: followThrough(c.ForGroup(name))})
	}
	slices.SortFunc(groups, func(x, y shardimport.Group) int { return strings.Compare(x.Name, y.Name) })
	return groups, nil
}

var errImportCoversAllGroups = usageError("a live import covers all groups that have slots: omit --group")

// importStatusFunc returns the current status of a live import.
type importStatusFunc func(context.Context) (admin.FollowResult, error)

// beginLiveImport starts or resumes a live import, and returns its first status.
func (a *app) beginLiveImport(ctx context.Context, c *admin.Client, req admin.FollowRequest) (r admin.FollowResult, _ importStatusFunc, _ error) {
	groups, err := a.importGroups(ctx, c)
	switch {
	case err != nil:
		return r, nil, err
	case len(groups) == 1:
		r, err = admin.Follow.Call(ctx, c, req, a.showProgress)
		return r, func(ctx context.Context) (admin.FollowResult, error) {
			return admin.Follow.Call(ctx, c, admin.FollowRequest{Do: admin.FollowStatus}, nil)
		}, withMergeHint(err)
	case a.group != "":
		return r, nil, errImportCoversAllGroups
	}
	im, err := groups.Inspect(ctx)
	if err == nil {
		err = im.Begin(ctx, req)
	}
	return r, im.Status, err
}

// controlShardedImport performs req if it concerns the import of a Redis Cluster.
func (a *app) controlShardedImport(ctx context.Context, c *admin.Client, req admin.FollowRequest) (handled bool, err error) {
	groups, err := a.importGroups(ctx, c)
	if err != nil {
		return true, err
	}
	im, err := groups.Inspect(ctx)
	repeated := im.Complete() && req.Do == admin.FollowCutOver
	switch {
	case err != nil:
		return len(groups) > 1, err
	case !im.Running() && !repeated:
		return len(groups) > 1 && a.group == "", &exitCodeError{exitRefused, errors.New("no live import is running")}
	case len(groups) > 1 && a.group != "":
		return true, errImportCoversAllGroups
	case req.Announce != "" || req.Do == admin.FollowHandBack:
		return true, usageError("a Redis Cluster cannot replicate from this cluster: --way-back and --hand-back do not apply")
	}
	r, text := admin.FollowResult{Done: true}, "live import aborted: the imported keys are removed, and the Redis Cluster is unchanged"
	switch req.Do {
	case admin.FollowCutOver:
		err = im.CutOver(ctx, func(line string) { a.showProgress(admin.Event{Message: line}) })
		text = "cut-over complete: this cluster accepts writes. Shut the Redis Cluster down, because later writes to it are not imported"
	case admin.FollowAbort:
		err = im.Abort(ctx)
	case admin.FollowForceAbort:
		err = im.ForceAbort(ctx)
		text = "live import aborted: the imported keys are removed from each group that had not opened"
	default:
		r, err = im.Status(ctx)
	}
	if err != nil {
		return true, err
	}
	if !r.Done {
		return true, a.emitLiveImport(r)
	}
	return true, a.emit(r, func(w io.Writer) { fmt.Fprintln(w, text) })
}

func followThrough(c *admin.Client) admin.Func[admin.FollowRequest, admin.FollowResult] {
	return func(ctx context.Context, req admin.FollowRequest, on func(admin.Event)) (admin.FollowResult, error) {
		return admin.Follow.Call(ctx, c, req, on)
	}
}
