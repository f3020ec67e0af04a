package group

import (
	"context"
	"fmt"
	"slices"
	"time"

	"repld/failover"
	"repld/internal/base/datadir"
	"repld/internal/group/origin"
	"repld/internal/group/peers"
	"repld/replicate"
	"repld/wal"
)

// Peer calls about histories (R23), and the protocol version that introduced them.
const (
	peerHistoryID          = "/peer/v1/history-id" // GET, origin.History without epochs
	peerOrigin             = "/peer/v1/origin"     // GET, origin.History
	historyProtocolVersion = 4
)

// alarmHistory is raised while this node keeps committed records that its source lacks.
const alarmHistory = "history-conflict"

// alarmTokenOwner is raised on the active while the token store does not show its owner.
const alarmTokenOwner = "token-unowned"

// NewGuard returns the history guard of a data node or witness. Call SetMembers first.
func (o *Options) NewGuard() *origin.Guard {
	return origin.NewGuard(origin.Options{
		FS: o.FS, Dir: o.FS.PathJoin(o.Dir, datadir.Groups, o.Group), Node: o.Name,
		SharedToken: o.TokenShared() && (o.Token != nil || len(o.Peers) > 0),
		Members:     o.members, DataPeers: o.DataPeers,
	})
}

// recoverHistoryGuard initializes the history guard from the recovered log.
func (g *Group) recoverHistoryGuard() error {
	local := origin.LocalState{Fence: g.Fence, Empty: g.Store.Blank}
	// A damaged log is repaired later. Until then the root is unknown and proves nothing.
	if epochs, err := g.Log.Epochs(); err == nil && len(epochs.List) > 0 {
		if first := epochs.List[0]; first.After.LSN == 0 && first.First.LSN <= g.Commit.LSN() {
			local.Root = first.First.Hash
		}
	}
	return g.node.Origin.Recover(local)
}

// beforeApply is called before frames are applied to the state.
func (g *Group) beforeApply(from wal.Position, frames []*wal.Frame) {
	if err := g.node.Origin.RecordConsentInFrames(from, frames); err != nil {
		g.logger.Warn("failed to record that data loss was allowed: a node that returns after the log is "+
			"trimmed must be reseeded by hand", "error", err)
	}
	g.o.Observer.Applied(from, frames)
}

// beginHistory stores what must be durable before the first record of an epoch. It reports whether
// the history ID becomes final when that record commits. The ID of an upgraded cluster does not,
// because a node that has not seen it could still generate another; see
// settingsWriter.finalizeClusterID.
func (g *Group) beginHistory(ctx context.Context, epoch wal.Epoch) (final bool, err error) {
	g.Alarms.Clear(alarmHistory) // this log now defines the history
	m, guard := g.Members.Get(), g.node.Origin
	blank, alone := g.Store.Blank(), len(g.o.OtherNodes()) == 0
	if blank || m.Cluster.ID == "" {
		id := m.Cluster.Next(epoch)
		silent := func(peer string) bool { return !peers.Connected(g.Peers.Mesh, peer) }
		if blank && slices.ContainsFunc(g.o.DataPeers(), silent) {
			// With --bootstrap, the ID of an unreachable node would replace a provisional one.
			id.Final = true
		}
		if err := guard.AdoptClusterID(id); err != nil {
			return false, err
		}
	}
	if alone && len(m.Others(g.o.Name)) > 0 {
		if err := guard.Update(func(r *origin.Record) { r.Detached = epoch }); err != nil {
			return false, err
		}
	}
	if !blank && !alone && !m.Cluster.Final {
		return false, nil
	}
	return true, g.ownToken.ClaimOwnership(ctx)
}

// refusedAsReplaced reports whether a peer's last word was that another directory has this node's
// name. This one may then lack what the other acknowledged, so its log does not count (R11).
func (g *Group) refusedAsReplaced() bool {
	return slices.ContainsFunc(g.Peers.Mesh.Peers(), func(p replicate.PeerStatus) bool {
		r := p.Refusal
		return !p.Connected && r.Remote && r.Code == replicate.RefuseIncarnation && !g.Members.Get().IsOut(p.Name) &&
			r.At.After(p.Since) && !g.IsFollowing() && !g.Active() && time.Since(r.At) < refusalCounts
	})
}

// refusalCounts is how long a refusal counts. A peer that stays up repeats it every two seconds.
const refusalCounts = 15 * time.Second

// checkTokenStoreOwner checks the owner of the token store. The active records it if it is missing,
// because the id of an upgraded cluster becomes final in the middle of an epoch.
func (g *Group) checkTokenStoreOwner(ctx context.Context) error {
	if !g.Active() || g.Members.Get().HistoryID() == "" {
		g.Alarms.Clear(alarmTokenOwner)
		return g.ownToken.CheckOwner(ctx)
	}
	if err := g.ownToken.CheckAndOwn(ctx); err != nil {
		return err
	}
	if g.ownToken.Unowned() {
		g.Alarms.Raise(alarmTokenOwner, "the owner of the token store cannot be recorded or read, so "+
			"another cluster could take the token: grant the etcd user readwrite on the key token.owner")
	} else {
		g.Alarms.Clear(alarmTokenOwner)
	}
	return nil
}

// blankStartBlocker returns why the archive forbids starting with no data, or "" if it does not.
func (g *Group) blankStartBlocker(ctx context.Context) string {
	switch found, err := g.Archiver.HasHistory(ctx); {
	case found:
		return "the archive holds data of this group (see replctl restore)"
	case err != nil:
		return fmt.Sprintf("the archive may hold data of this group and cannot be read (%v)", err)
	}
	return ""
}

// handleHistoryID handles peerHistoryID. A candidate has generated the ID by the time it serves its
// log.
func (g *Group) handleHistoryID(context.Context, struct{}) (origin.History, error) {
	err := g.checkCanServeStream(replicate.Follow)
	return origin.History{ID: g.Members.Get().Cluster, Consented: g.node.Origin.Record().Consented}, err
}

// handleHistory answers peerOrigin.
func (g *Group) handleHistory(context.Context, struct{}) (origin.History, error) {
	return g.node.Origin.History(g.Log), nil
}

// beforeFollowing runs before each log stream. A blank node stores the id before any data.
func (g *Group) beforeFollowing(ctx context.Context, holder string) error {
	if !g.Peers.Mesh.Speaks(holder, 1) {
		return fmt.Errorf("%w: %s", replicate.ErrNotConnected, holder)
	}
	if g.Hold.stalled(g.Fence.Epoch()) {
		return fmt.Errorf("%w: this node is held", replicate.ErrNotConnected)
	}
	if err := g.node.Origin.BeforeFollowing(holder, g.Fence.Epoch()); err != nil {
		return err
	}
	if g.Store.Blank() && g.Peers.Mesh.Spoke(holder) >= historyProtocolVersion {
		if err := g.adoptHistory(ctx, holder); err != nil {
			return err
		}
	}
	return g.seeder.BeforeStream(ctx, holder)
}

func (g *Group) adoptHistory(ctx context.Context, holder string) error {
	ctx, cancel := context.WithTimeout(ctx, epochsTimeout)
	defer cancel()
	var theirs origin.History
	if err := g.Peers.Call(ctx, holder, peerHistoryID, nil, &theirs); err != nil {
		return err
	}
	if err := g.node.Origin.AdoptClusterID(theirs.ID); err != nil {
		return err
	}
	if own := g.Members.Get().Cluster.ID; own != theirs.ID.ID {
		return fmt.Errorf("node %s serves history %s, and this node belongs to %s", holder, theirs.ID.ID, own)
	}
	return g.node.Origin.RecordLossConsent(theirs.Consented...)
}

// disputedBy returns the surveyed nodes with committed records that an earlier promotion left out
// without consent. A node reports that itself only after it has tried to follow.
func (g *Group) disputedBy(p failover.Plan) []string {
	if len(p.Unverified) == 0 {
		return p.Disputed
	}
	nodes, own := slices.Clone(p.Disputed), g.node.Origin.History(g.Log)
	for node, at := range p.Unverified {
		if own.Omits(at.Epoch, at.LSN) {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// checkDiscardRecords implements replicate.ReceiverOptions.MayDiscard.
func (g *Group) checkDiscardRecords(ctx context.Context, source string, common wal.LSN) error {
	committed := min(g.Commit.LSN(), g.Log.End().LSN)
	if committed <= common || g.Peers.Mesh.Spoke(source) < historyProtocolVersion {
		g.Alarms.Clear(alarmHistory)
		// An older version cannot show that data loss was allowed. The records are quarantined
		// (R9).
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, epochsTimeout)
	defer cancel()
	var next origin.History
	if err := g.Peers.Call(ctx, source, peerOrigin, nil, &next); err != nil {
		return fmt.Errorf("ask %s for its history: %w", source, err)
	}
	if err := origin.CheckDiscard(g.node.Origin.History(g.Log), next, committed, common); err != nil {
		g.Alarms.Raise(alarmHistory, err.Error())
		return err
	}
	g.Alarms.Clear(alarmHistory)
	return g.node.Origin.RecordLossConsent(next.Consented...)
}

// mayDiscardDamaged implements repair.Options.MayDiscard. It runs before the log is open.
func (g *Group) mayDiscardDamaged(ctx context.Context, c *peers.Client, active string, committed wal.Position) error {
	if c.Mesh.Spoke(active) < historyProtocolVersion {
		return nil // see checkDiscardRecords
	}
	ctx, cancel := context.WithTimeout(ctx, epochsTimeout)
	defer cancel()
	var next origin.History
	if err := c.Call(ctx, active, peerOrigin, nil, &next); err != nil {
		return fmt.Errorf("ask %s for its history: %w", active, err)
	}
	own := origin.History{Node: g.o.Name, ID: g.o.members.Get().Cluster, Epochs: wal.Epochs{End: committed}}
	return origin.CheckDiscard(own, next, committed.LSN, 0)
}
