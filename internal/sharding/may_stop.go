package sharding

import (
	"context"
	"slices"
	"time"

	"repld/internal/operate/admin"
)

// stopCheckTimeout limits the wait for the members of a group, which survey all its nodes.
const stopCheckTimeout = 10 * time.Second

// IsOutside reports whether node is known not to be a member of a group. Only the report of an
// active proves that, because any other may predate a move.
func (d *Directory) IsOutside(group, node string) bool {
	if !d.Has(group) {
		return false
	}
	r, _ := d.lookup(group)
	members := r.CurrentMembers()
	return r.Open && !r.Lapsed && len(members) > 0 &&
		!slices.ContainsFunc(members, func(m admin.GroupMember) bool { return m.Node == node })
}

// RemoteStopCheck asks the other members of a group whether node may stop, and returns the first
// answer. It asks all at once, because any of them may be down or run a release without the check.
func (d *Directory) RemoteStopCheck(ctx context.Context, group, node string) (_ admin.GroupStopCheck, answered bool) {
	if !d.Has(group) {
		return admin.GroupStopCheck{}, false
	}
	ctx, cancel := context.WithTimeout(ctx, stopCheckTimeout)
	defer cancel()
	r, _ := d.lookup(group)
	members := slices.DeleteFunc(r.CurrentMembers(), func(m admin.GroupMember) bool { return m.Node == d.o.Self.Node })
	answers := make(chan []admin.GroupStopCheck, len(members))
	for _, m := range members {
		go func() {
			to := admin.NewClientOver("node "+m.Node, d.Transport(Endpoint{m.Node, m.Addr})).ForGroup(group)
			c, err := admin.MayStop.Call(ctx, to, admin.StopQuery{Node: node})
			if err != nil || c.Node != node {
				c.Groups = nil
			}
			answers <- c.Groups
		}()
	}
	for range members {
		if checks := <-answers; len(checks) == 1 && checks[0].Group == group {
			return checks[0], true
		}
	}
	return admin.GroupStopCheck{}, false
}
