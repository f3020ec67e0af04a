package node

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"slices"

	"repld/internal/base/datadir"
	"repld/internal/group"
	"repld/internal/group/store"
	"repld/internal/redis/backend"
	"repld/internal/redis/pubsub"
	"repld/internal/reshard"
	"repld/internal/reshard/link"
	"repld/internal/reshard/protocol"
)

// alarmReshard is raised while a reshard needs an operator.
const alarmReshard = "reshard"

// openReshard creates the group's reshard service. Its callbacks need n.server only once it runs.
func (n *Node) openReshard(logger *slog.Logger) {
	g, dial, step := n.group, n.o.DialClient, n.o.ReshardStep
	if dial == nil {
		dial = dialClientPort
	}
	if step == nil {
		step = func(string) {}
	}
	n.reshard = reshard.New(reshard.Options{
		Cluster: n.o.Cluster, Group: n.o.Group, Sandbox: n.o.Sandbox, Logger: logger,
		FS: n.o.FS, MovedFile: cmp.Or(n.o.MovedFile, g.Path(datadir.Moved)), Credentials: n.o.ReshardCredentials,
		Log: g.Log, Acquire: g.AcquireState, Committed: g.Commit.Changed,
		Run: g.Seq.RunRestartable, SetFrozen: g.Seq.SetFrozen,
		Active: g.Active, ConfirmActive: group.NewBackend(g).AwaitActive,
		Origin: n.presentOrigin, WasCut: n.historyWasCut, FirstAfterCut: n.isFirstAfterCut,
		Describe: n.describeCluster, Obstacles: n.reshardObstacles, FreeBytes: n.freeBytes, Logins: n.logins,
		Service: n.describeService,
		Users:   func() map[string]string { return n.server.UserFingerprints() },
		Publish: func(channel, payload []byte) { n.server.PublishFromGroup(channel, payload) },
		Published: func(ctx context.Context, at pubsub.Cursor) ([]*pubsub.Message, pubsub.Cursor) {
			return n.server.AwaitPublished(ctx, at)
		},
		IsReplicated: func(name string) bool { return n.server.IsReplicatedSetting(name) },
		Connect:      func(c protocol.Cluster) (protocol.Caller, error) { return link.New(c, dial) },
		GateChanged:  n.gateChanged, Alarm: alarmSetter(g, alarmReshard), Step: step,
	})
	n.certificate.credentials = n.reshard.CredentialsInUse
	n.loaders.setReshard(n.reshard)
	n.reshard.Register(g.API())
	g.Store.RetainLogForSeeding(store.SeedingConsumer{Needs: n.reshard.NeedsLogAfter})
}

func dialClientPort(ctx context.Context, addr string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}

func (n *Node) gateChanged(g *backend.Gate) {
	n.loaders.restricted.set(byReshard, g != nil)
	n.users.IsolationChanged()
	if g == nil {
		n.users.authority.Announce()
	}
	n.server.GateChanged()
}

// presentOrigin takes the epoch from the log. The fence may already be at an epoch that lacks what
// this node is about to write.
func (n *Node) presentOrigin() protocol.Origin {
	return protocol.Origin{History: n.members.Get().Cluster.ID, Epoch: n.group.Log.End().Epoch}
}

// historyWasCut implements reshard.Options.WasCut. A restore begins a new history. Every other
// loss of committed records begins an epoch with consent (R23), or one without the node's peers.
func (n *Node) historyWasCut(since protocol.Origin) bool {
	if since == n.presentOrigin() {
		return false // without reading the log
	}
	h := n.origin.History(n.group.Log)
	lossy := append(h.Consented, n.origin.Record().Detached)
	return h.ID.ID != since.History || slices.Max(lossy) > since.Epoch
}

// isFirstAfterCut implements reshard.Options.FirstAfterCut. A restored log lists no earlier epoch.
func (n *Node) isFirstAfterCut() bool {
	h, epoch := n.origin.History(n.group.Log), n.presentOrigin().Epoch
	return len(h.Epochs.List) == 1 || slices.Contains(h.Consented, epoch) || n.origin.Record().Detached == epoch
}

// freeBytes returns the free space of the data directory, or 0 if that is unknown.
func (n *Node) freeBytes() int64 {
	usage, err := n.o.FS.GetDiskUsage(n.o.Dir)
	if err != nil {
		return 0
	}
	return int64(usage.AvailBytes)
}
