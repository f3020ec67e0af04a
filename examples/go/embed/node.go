package main

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"repld/failover"
	"repld/replicate"
	"repld/wal"
)

const cluster, group = "example", "words"

// node connects the parts of the engine. It implements [failover.Host].
type node struct {
	name, peer  string
	dir         string
	incarnation [16]byte
	listener    net.Listener

	log      *wal.Log
	state    *state
	fence    *failover.Fence     // remembers the highest epoch, and rejects lower ones
	token    *failover.FileStore // gives each epoch to one node
	runner   *failover.Runner    // changes the role
	mesh     *replicate.Mesh
	sender   *replicate.Sender
	receiver *replicate.Receiver

	term      atomic.Pointer[term] // nil on a standby
	serving   atomic.Bool
	unfollow  atomic.Pointer[context.CancelFunc]
	following sync.Mutex // held while the node follows
	running   sync.WaitGroup
}

// open creates the files of a node below shared, and chooses its port.
func open(shared, name, peer string) *node {
	n := &node{name: name, peer: peer, dir: filepath.Join(shared, name)}
	_, err := rand.Read(n.incarnation[:])
	check(err)
	n.log, _, err = wal.Open(wal.Options{
		Dir: filepath.Join(n.dir, "wal"), SegmentBytes: 1 << 20,
		Identity: wal.Identity{Cluster: cluster, Group: group, Incarnation: n.incarnation},
	})
	check(err)
	n.state = &state{log: n.log}
	epochs, _, err := failover.OpenSlots(failover.StateFileOptions{Dir: n.dir, Create: true})
	check(err)
	n.fence = failover.NewFence(epochs)
	n.token, err = failover.OpenFileStore(failover.FileStoreOptions{Dir: shared, Shared: true})
	check(err)
	n.listener, err = net.Listen("tcp", "127.0.0.1:0")
	check(err)
	return n
}

// start runs the node as a standby until ctx ends.
func (n *node) start(ctx context.Context, peer net.Addr) {
	var err error
	n.mesh, err = replicate.NewMesh(replicate.MeshOptions{
		Cluster: cluster, Node: n.name, Incarnation: n.incarnation,
		Peers:  []replicate.Peer{{Name: n.peer, Addr: peer.String()}},
		Listen: func() (net.Listener, error) { return n.listener, nil },
	})
	check(err)
	n.sender, err = replicate.NewSender(n.senderOptions())
	check(err)
	n.receiver, err = replicate.NewReceiver(replicate.ReceiverOptions{
		Group: group, Node: n.name, Log: n.log, Fence: n.fence,
		Applied: n.state.position, Voter: n.fence.Voter, SetVoter: n.fence.SetVoter,
		OnCommitted: func(lsn wal.LSN, _ time.Time) { n.state.commit(lsn) },
		DivergedDir: filepath.Join(n.dir, "diverged"),
	})
	check(err)
	n.runner, err = failover.NewRunner(failover.RunnerOptions{
		Node: n.name, Nodes: []string{n.name, n.peer}, Host: n, Fence: n.fence, Store: n.token,
		Next: func() wal.SyncSet { return wal.SyncSet{Members: []string{n.peer}, K: 1} },
	})
	check(err)
	n.mesh.Handle(replicate.KindLog, n.sender.Serve)
	n.mesh.Handle(kindSurvey, n.serveSurvey)
	n.running.Go(func() { check(n.mesh.Run(ctx)) })
	n.running.Go(func() { check(n.runner.Run(ctx)) })
}

// close waits for the end of the context of start.
func (n *node) close() error {
	n.running.Wait()
	ctx := context.Background()
	return errors.Join(n.StopFollowing(ctx), n.StopWriter(ctx),
		n.sender.Close(), n.log.Close(), n.fence.Close(), n.token.Close())
}

func (n *node) Exit(err error) { check(err) }
