package raftstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// maxName is the maximum length of a voter's name or address in bytes.
const maxName = 200

// address returns a voter's Raft id and address, which consist of its name and journal id. A voter
// that has lost its disk has a new id, so it neither receives its predecessor's vote requests nor
// inherits its acks (R11).
func address(name, id string) string { return name + "@" + id }

// voterName returns the name part of an address.
func voterName(addr string) string {
	name, _, _ := strings.Cut(addr, "@")
	return name
}

// streamLayer opens streams to other voters and passes their requests to Raft.
type streamLayer struct {
	self string // our address
	dial func(ctx context.Context, voter, kind string) (net.Conn, error)

	heartbeat atomic.Pointer[func(raft.RPC)]
	inbound   chan raft.RPC
	closed    chan struct{}
	once      sync.Once
}

func newStreamLayer(self string, dial func(context.Context, string, string) (net.Conn, error)) *streamLayer {
	return &streamLayer{self: self, dial: dial, inbound: make(chan raft.RPC), closed: make(chan struct{})}
}

// Dial opens a stream and sends the destination address on it.
func (l *streamLayer) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	select {
	case <-l.closed:
		return nil, net.ErrClosed
	default:
	}
	if len(to) > maxName {
		return nil, fmt.Errorf("address of %d bytes", len(to))
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	c, err := l.dial(ctx, voterName(string(to)), KindRaft)
	if err != nil {
		return nil, err
	}
	if _, err := c.Write(append([]byte{byte(len(to))}, to...)); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// handle serves an inbound stream until it ends.
func (l *streamLayer) handle(c net.Conn, limit time.Duration) {
	_ = c.SetReadDeadline(time.Now().Add(limit))
	var n [1]byte
	if _, err := io.ReadFull(c, n[:]); err != nil {
		return
	}
	to := make([]byte, n[0])
	if _, err := io.ReadFull(c, to); err != nil || string(to) != l.self {
		return // meant for a voter that this one has replaced
	}
	_ = c.SetReadDeadline(time.Time{})
	for w := newRPCStream(c); l.serveRequest(w) == nil; {
	}
}

// serveRequest passes the next request to Raft and sends the response.
func (l *streamLayer) serveRequest(w *rpcStream) error {
	kind, err := w.in.ReadByte()
	if err != nil {
		return err
	}
	answered := make(chan raft.RPCResponse, 1)
	rpc := raft.RPC{RespChan: answered}
	switch kind {
	case kindAppend:
		rpc.Command = new(raft.AppendEntriesRequest)
	case kindVote:
		rpc.Command = new(raft.RequestVoteRequest)
	case kindPreVote:
		rpc.Command = new(raft.RequestPreVoteRequest)
	case kindTimeoutNow:
		rpc.Command = new(raft.TimeoutNowRequest)
	case kindSnapshot:
		rpc.Command = new(raft.InstallSnapshotRequest)
	default:
		return fmt.Errorf("request of kind %d", kind)
	}
	if err := w.dec.Decode(rpc.Command); err != nil {
		return err
	}
	if s, ok := rpc.Command.(*raft.InstallSnapshotRequest); ok {
		rpc.Reader = io.LimitReader(w.in, s.Size)
	}
	l.deliver(rpc)
	select {
	case <-l.closed:
		return net.ErrClosed
	case a := <-answered:
		refusal := ""
		if a.Error != nil {
			refusal = a.Error.Error()
		}
		return cmp.Or(w.enc.Encode(refusal), w.enc.Encode(a.Response), w.out.Flush())
	}
}

// deliver passes a request to Raft. Heartbeats bypass the queue, which may be waiting for the disk.
func (l *streamLayer) deliver(rpc raft.RPC) {
	a, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if quick := l.heartbeat.Load(); quick != nil && ok && isHeartbeat(a) {
		(*quick)(rpc)
		return
	}
	select {
	case l.inbound <- rpc:
	case <-l.closed:
	}
}

// Close aborts all requests that are waiting for Raft.
func (l *streamLayer) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// These implement raft.Transport.

func (l *streamLayer) Consumer() <-chan raft.RPC                               { return l.inbound }
func (l *streamLayer) SetHeartbeatHandler(fn func(raft.RPC))                   { l.heartbeat.Store(&fn) }
func (l *streamLayer) LocalAddr() raft.ServerAddress                           { return raft.ServerAddress(l.self) }
func (l *streamLayer) EncodePeer(_ raft.ServerID, a raft.ServerAddress) []byte { return []byte(a) }
func (l *streamLayer) DecodePeer(b []byte) raft.ServerAddress                  { return raft.ServerAddress(b) }
