package main

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"time"

	"repld/failover"
	"repld/replicate"
	"repld/wal"
)

// kindSurvey is a stream with one [failover.Tenure] to grant, or a zero one, and the answer.
const kindSurvey = "survey"

// Follow needs no holder, because only the peer can be the active.
func (n *node) Follow(string, wal.Epoch) {
	ctx, cancel := context.WithCancel(context.Background())
	if earlier := n.unfollow.Swap(&cancel); earlier != nil {
		(*earlier)()
	}
	go func() {
		n.following.Lock()
		defer n.following.Unlock()
		for ctx.Err() == nil {
			_ = n.receive(ctx, replicate.Follow, wal.Position{}) // the peer may not be active yet
			check(n.log.Failed())
			time.Sleep(20 * time.Millisecond)
		}
	}()
}

func (n *node) StopFollowing(context.Context) error {
	if cancel := n.unfollow.Load(); cancel != nil {
		(*cancel)()
	}
	n.following.Lock()
	defer n.following.Unlock()
	return nil
}

func (n *node) FastForward(ctx context.Context, _ string, to wal.Position, _ func(string)) error {
	return n.receive(ctx, replicate.FastForward, to)
}

func (n *node) receive(ctx context.Context, why replicate.StreamPurpose, to wal.Position) error {
	stream, err := n.mesh.Open(ctx, n.peer, replicate.KindLog, group)
	if err != nil {
		return err
	}
	return n.receiver.Run(ctx, stream, n.peer, why, to)
}

func (n *node) Survey(ctx context.Context) []failover.Answer {
	return []failover.Answer{n.askPeer(ctx, failover.Tenure{}), n.answer()}
}

func (n *node) FencePeers(
	ctx context.Context, epoch wal.Epoch, candidate string, next wal.SyncSet,
) []failover.Answer {
	grant := failover.Tenure{Epoch: epoch, Holder: candidate, Sync: next}
	return []failover.Answer{n.askPeer(ctx, grant), n.answer()}
}

func (n *node) reachesPeer(ctx context.Context) bool {
	return n.askPeer(ctx, failover.Tenure{}).Reachable
}

func (n *node) askPeer(ctx context.Context, grant failover.Tenure) (a failover.Answer) {
	stream, err := n.mesh.Open(ctx, n.peer, kindSurvey, group)
	if err == nil {
		defer stream.Close()
		err = errors.Join(stream.SetDeadline(time.Now().Add(2*time.Second)),
			json.NewEncoder(stream).Encode(grant), json.NewDecoder(stream).Decode(&a))
	}
	if err != nil {
		return failover.Answer{Node: n.peer, Err: err.Error()}
	}
	return a
}

func (n *node) serveSurvey(_ replicate.PeerInfo, _ string, stream net.Conn) {
	var grant failover.Tenure
	if json.NewDecoder(stream).Decode(&grant) != nil {
		return
	}
	if grant.Epoch != 0 {
		_ = n.fence.Grant(grant.Epoch, grant.Holder, grant.Sync) // the answer shows a refusal
	}
	_ = json.NewEncoder(stream).Encode(n.answer()) // the candidate reports a missing answer
}

// answer reads the log's end after the epoch, so it includes all that lower epochs can commit.
func (n *node) answer() failover.Answer {
	a := n.fence.State().Answer(n.name)
	a.Role = n.runner.Role()
	a.Committed = n.state.committedLSN()
	a.Position = n.log.Durable()
	a.Blank = a.Position.LSN == 0
	return a
}
