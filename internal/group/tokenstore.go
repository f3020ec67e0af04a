package group

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"time"

	"repld/failover"
	"repld/failover/raftstore"
	"repld/internal/base/durable"
	"repld/internal/group/diskhealth"
	"repld/internal/group/election"
	"repld/replicate"
)

// RaftOptions tune the token store that is embedded in the nodes.
type RaftOptions struct {
	Election time.Duration // election timeout; default: raftstore's
}

// OpenRaft opens this node's member of the token's Raft log and connects it to the mesh. voter is
// not called until the store runs.
func OpenRaft(
	o *Options, parent, dir string, mesh *replicate.Mesh, logger *slog.Logger, fatal func(error),
	disk *diskhealth.Monitor, voter func() *election.Voter,
) (*raftstore.Store, error) {
	for _, d := range []string{parent, dir} {
		if err := durable.MakeDir(o.FS, d); err != nil {
			return nil, err
		}
	}
	ro := raftstore.Options{
		FS: o.FS, Dir: dir, Node: o.Name, Voters: append(o.PeerNames(), o.Name), Bell: o.quiescence,
		Election: o.Timeouts().RaftElection(o.Raft.Election),
		Timeout:  o.Timeouts().RaftCall(),
		Voting:   func() []string { return o.membershipRecord().Voting(o.AllNodes().Names()) },
		Knows:    func(string) bool { return true }, // the mesh has already admitted the peer
		Prefer:   func(voter string) bool { return voter != o.Name && o.IsWitness(voter) },
		Dial: func(ctx context.Context, voter, kind string) (net.Conn, error) {
			return mesh.Open(ctx, voter, kind, o.Group)
		},
		// A session stays open long after its host has stopped responding.
		Connected: func(peer string) bool {
			return mesh.Connected(peer) && !voter().Suspected(peer)
		},
		Condition: func(node string) failover.Condition {
			if node == o.Name {
				return disk.Describe(failover.Condition{})
			}
			b, _ := voter().LastHeartbeat(node)
			return b.Condition()
		},
		OnFatal: func(err error) { fatal(err) },
		Logger:  logger,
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

// RaftFailureNotifier returns a function that reports a failed node to the Raft store, so that a
// promotion need not wait for Raft's own timeout.
func RaftFailureNotifier(s *raftstore.Store) func(peer string, proof bool) {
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
