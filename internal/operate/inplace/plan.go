package inplace

import (
	"context"
	"fmt"

	"repld/internal/operate/admin"
	"repld/internal/operate/shardrestore"
)

// Plan checks the request and chooses the members. It changes nothing.
func Plan(ctx context.Context, o Options) (_ *Restore, err error) {
	r := &Restore{o: o, group: o.Copy.Group, record: shardrestore.Record{Forced: o.Copy.Force, Alone: o.Alone}}
	selection := shardrestore.Selection{Group: r.group, Node: o.Copy.Node, Named: o.Members, First: o.Group.FirstMembers}
	if o.Node != nil {
		if selection.Placement, err = r.askNode(ctx); err != nil {
			return nil, err
		}
	}
	if r.membership, err = o.Group.ChooseMembers(selection); err != nil {
		return nil, err
	}
	if o.Node == nil {
		return r, nil
	}
	r.current, _ = selection.Placement.FindGroup(r.group)
	r.record.Replaces = r.current.Histories
	if err := shardrestore.CheckConsent(selection, r.membership.Members, r.record, o.Latest && o.FromOwnArchive); err != nil {
		return nil, err
	}
	return r, nil
}

// askNode returns the node's view of the cluster, or the reason why it would install no copy.
func (r *Restore) askNode(ctx context.Context) (admin.Placement, error) {
	p, err := r.o.Node.Placement(ctx)
	if admin.NotRunning(err) {
		return p, fmt.Errorf("%w; start the node, or stop all members and give the directory %s", err, r.o.Group.DataDir)
	} else if err != nil {
		return p, err
	}
	_, err = admin.InstallRestored.Call(ctx, r.o.Node.ForGroup(r.group), admin.InstallRequest{Plan: true}, nil)
	if admin.CodeOf(err) == admin.CodeUsage {
		return p, fmt.Errorf("node %s runs an older release than replctl; restart it, or stop all members and give the directory %s",
			r.o.Copy.Node, r.o.Group.DataDir)
	}
	return p, err
}
