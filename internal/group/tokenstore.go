package group

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"time"

	"repld/failover/raftstore"
	"repld/internal/base/durable"
	"repld/internal/group/peers"
	"repld/internal/operate/admin"
	"repld/replicate"
)

// RaftOptions tune the token store that is embedded in the nodes.
type RaftOptions struct {
	Election time.Duration // silence of its leader before another voter asks to be elected; default: raftstore's
}

// OpenRaft opens this node's voter of the token log and ties it to the sessions between nodes. gone is asked only once the voter runs.
func OpenRaft(o *Options, parent, dir string, mesh *replicate.Mesh, logger *slog.Logger, fatal func(error), gone func(peer string) bool) (*raftstore.Store, error) {
	for _, d := range []string{parent, dir} {
		if err := durable.MakeDir(o.FS, d); err != nil {
			return nil, err
		}
	}
	ro := raftstore.Options{
		FS: o.FS, Dir: dir, Node: o.Name, Voters: append(o.PeerNames(), o.Name), Election: o.Raft.Election, Bell: o.bell,
		Voting: func() []string { return o.record().Voting(o.Named().Names()) },
		Knows:  func(string) bool { return true }, // the mesh has let it in
		Prefer: func(voter string) bool { return voter != o.Name && o.IsWitness(voter) },
		Dial: func(ctx context.Context, voter, kind string) (net.Conn, error) {
			return mesh.Open(ctx, voter, kind, o.Group)
		},
		Connected: func(voter string) bool { return peers.Connected(mesh, voter) && !gone(voter) }, // a session outlives a silent host for long
		OnFatal:   func(err error) { fatal(err) },
		Logger:    logger,
	}
	store, err := raftstore.Open(ro)
	if err != nil {
		return nil, fmt.Errorf("open token store: %w", err)
	}
	for _, kind := range []string{raftstore.KindRaft, raftstore.KindCall} {
		mesh.Handle(kind, func(peer replicate.PeerInfo, group string, s net.Conn) {
			if group == o.Group {
				store.Handle(peer.Node, kind, s)
			}
		})
	}
	return store, nil
}

// LeaderGone tells the token log of a node that is gone, so that no promotion waits for raft to notice.
func LeaderGone(s *raftstore.Store) func(peer string, proof bool) {
	return func(peer string, proof bool) {
		if s != nil {
			s.LeaderGone(raftstore.Gone{Voter: peer, Proof: proof})
		}
	}
}

// TokenShared reports whether all nodes see the same token.
func (o *Options) TokenShared() bool {
	if o.Token != nil {
		return o.Token.Shared()
	}
	return o.Raft != nil
}

// TokenStatus is a voter's view of the token log, nil when there is none.
func TokenStatus(s *raftstore.Store) *admin.TokenVoter {
	if s == nil {
		return nil
	}
	st := s.Status()
	return &admin.TokenVoter{Started: st.Started, Waits: st.Waits, Leader: st.Leader, Voters: st.Voters, Rev: st.Rev}
}

// TokenMetrics are what monitoring needs of it.
func TokenMetrics(t *admin.TokenVoter, gauge func(name, help string, v float64)) {
	if t == nil {
		return
	}
	led := 0.0
	if t.Leader != "" {
		led = 1
	}
	gauge("token_voters", "voters in the token's Raft log", float64(len(t.Voters)))
	gauge("token_leader_known", "1 while this node knows the leader of the token's Raft log", led)
	gauge("token_revision", "revision of the token on this node", float64(t.Rev))
}
