package plan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"repld/internal/base/slots"
	"repld/internal/operate/admin"
	"repld/internal/reshard/protocol"
)

// Discover asks a node at one of the addresses in req.From for the groups of its cluster, and
// returns the plan of a reshard from there to own. The groups of both clusters are in the order of
// their slots, so the first of own is the coordinator's. Errors are of type [*admin.Error].
func Discover(ctx context.Context, req protocol.ControlRequest, own protocol.Cluster,
	connect func(protocol.Cluster) (protocol.Caller, error),
) (protocol.Plan, error) {
	seeds, err := seedCluster(req)
	if err != nil {
		return protocol.Plan{}, err
	}
	caller, err := connect(seeds)
	if err != nil {
		return protocol.Plan{}, admin.UsageErrorf("%v; "+
			"--credentials names a directory that each data node of the new cluster has", err)
	}
	defer caller.Close()
	old, err := describe(ctx, caller)
	if err != nil {
		return protocol.Plan{}, admin.RefusedErrorf("cannot read the old cluster at %s: %v", strings.Join(req.From, ", "), err)
	}
	old.Credentials, own.Credentials = req.Credentials, cmp.Or(req.OwnCredentials, req.Credentials)
	return protocol.Plan{From: inSlotOrder(old), To: inSlotOrder(own), Rate: admin.ValueOrZero(req.Rate)}, nil
}

// seedCluster returns a cluster whose only group has no name, and the addresses in req.From.
func seedCluster(req protocol.ControlRequest) (protocol.Cluster, error) {
	if len(req.From) == 0 {
		return protocol.Cluster{}, admin.UsageErrorf("name a client address of the old cluster with --from HOST:PORT")
	}
	var seeds protocol.Group
	for _, addr := range req.From {
		if host, port, err := net.SplitHostPort(addr); err != nil || host == "" || port == "" {
			return protocol.Cluster{}, admin.UsageErrorf("--from %q: want HOST:PORT, a client address of the old cluster", addr)
		}
		seeds.Nodes = append(seeds.Nodes, protocol.Node{Addr: addr})
	}
	return protocol.Cluster{Credentials: req.Credentials, Groups: []protocol.Group{seeds}}, nil
}

func describe(ctx context.Context, caller protocol.Caller) (protocol.Cluster, error) {
	reply, err := caller.Call(ctx, "", protocol.Request{Kind: protocol.KindDescribe})
	switch {
	case err != nil && strings.Contains(err.Error(), "unknown command"):
		return protocol.Cluster{}, fmt.Errorf("%w. Upgrade repld there, and run replctl upgrade finalize; "+
			"for Redis, use replctl import", err)
	case err != nil:
		return protocol.Cluster{}, err
	case reply.Cluster == nil:
		return protocol.Cluster{}, errNoDescription
	}
	return *reply.Cluster, nil
}

var errNoDescription = errors.New("the node did not describe its cluster")

func inSlotOrder(c protocol.Cluster) protocol.Cluster {
	c.Groups = slices.SortedStableFunc(slices.Values(c.Groups), func(a, b protocol.Group) int {
		return cmp.Compare(firstSlot(a), firstSlot(b))
	})
	return c
}

func firstSlot(g protocol.Group) slots.Slot {
	first := slots.Slot(slots.Count - 1)
	for _, r := range g.Slots {
		first = min(first, r.First)
	}
	return first
}
