package inplace

import (
	"context"
	"fmt"

	"repld/internal/operate/admin"
	"repld/internal/restore/rules"
)

// Plan checks the request and chooses the members. It changes nothing.
func Plan(ctx context.Context, o Options) (_ *Restore, err error) {
	r := &Restore{o: o, group: o.Copy.Group, record: rules.Record{Alone: o.Alone}}
	selection := rules.Selection{Group: r.group, Node: o.Copy.Node, Named: o.Members, First: o.Group.FirstMembers}
	if o.Node != nil {
		if selection.Placement, err = r.askNode(ctx); err != nil {
			return nil, err
		}
	}
	if r.membership, err = o.chooseMembers(selection); err != nil {
		return nil, err
	}
	if o.Node != nil && !o.Alone {
		err = selection.CheckStandby(r.membership.Members)
	}
	return r, err
}

// askNode returns the node's view of the cluster.
func (r *Restore) askNode(ctx context.Context) (admin.Placement, error) {
	p, err := r.o.Node.Placement(ctx)
	if admin.NotRunning(err) {
		return p, fmt.Errorf("%w; start the node, or stop all members and give the directory %s", err, r.o.Group.DataDir)
	}
	return p, err
}
