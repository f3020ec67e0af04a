package raftstore

import (
	"bufio"
	"cmp"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
)

// transport carries Raft's requests in the wire format of raft.NetworkTransport:
//
//	request  kind u8 | msgpack | for a snapshot, its bytes
//	answer   msgpack of an error's text, "" for none | msgpack
//
// NetworkTransport allocates 256 KiB of buffers per stream, three quarters of a witness's memory.
// This transport also retries in two cases:
//
//   - A pooled connection may lead to a process that has since restarted. Raft sends each vote
//     request only once, so losing one costs a whole election timeout.
//   - After a failed delivery Raft backs off exponentially, up to 10 s, and cannot be woken. A
//     voter that was down for several seconds would get no entries for as long again, and without
//     the third voter nothing could commit meanwhile.
type transport struct {
	*streamLayer
	timeout time.Duration     // response timeout
	aligner *heartbeatAligner // optional
	pools   sync.Map          // address → chan *rpcStream of capacity maxPool

	leads  func(follower raft.ServerAddress, term uint64) bool // see Store.leads
	stalls func() bool                                         // see Store.journalStalls; optional

	diskTime atomic.Int64 // nanoseconds added to timeout; see Store.adaptTimeouts

	yieldUntil atomic.Pointer[time.Time] // delays pre-votes; see Store.replaceLeader

	acks     ackTracker
	progress progressTracker
}

var (
	_ raft.Transport   = (*transport)(nil)
	_ raft.WithPreVote = (*transport)(nil)
	_ raft.WithClose   = (*transport)(nil)
)

// Kinds of requests.
const (
	kindAppend byte = iota
	kindVote
	kindSnapshot
	kindTimeoutNow
	kindPreVote
)

// maxPool is how many streams are kept to each voter.
const maxPool = 2

// msgpack is shared because it caches type information.
var msgpack codec.MsgpackHandle

// rpcStream is a stream of requests. It sets no write deadline, because a failed write ends the
// whole session between two nodes, which has its own, longer timeout.
type rpcStream struct {
	net.Conn
	in  *bufio.Reader
	out *bufio.Writer
	dec *codec.Decoder
	enc *codec.Encoder
}

func newRPCStream(c net.Conn) *rpcStream {
	w := &rpcStream{Conn: c, in: bufio.NewReader(c), out: bufio.NewWriter(c)}
	w.dec, w.enc = codec.NewDecoder(w.in, &msgpack), codec.NewEncoder(w.out, &msgpack)
	return w
}

// roundTrip sends one request and reads the response. After an error the stream is unusable.
func (w *rpcStream) roundTrip(kind byte, args any, data io.Reader, resp any) (refusal string, err error) {
	err = cmp.Or(w.out.WriteByte(kind), w.enc.Encode(args))
	if err == nil && data != nil {
		_, err = io.Copy(w.out, data)
	}
	if err := cmp.Or(err, w.out.Flush()); err != nil {
		return "", err
	}
	if err := w.dec.Decode(&refusal); err != nil {
		return "", err
	}
	return refusal, w.dec.Decode(resp)
}

// roundTrip sends a request on a pooled stream, and retries on a new stream if that one is broken.
func (t *transport) roundTrip(to raft.ServerAddress, kind byte, args any, data io.Reader, resp any) error {
	found, _ := t.pools.LoadOrStore(to, make(chan *rpcStream, maxPool))
	pool := found.(chan *rpcStream)
	until := time.Now().Add(t.timeout + time.Duration(t.diskTime.Load()))
	if data != nil {
		pool = nil // data cannot be sent twice, and the peer may leave it unread
	}
	for {
		var w *rpcStream
		fresh := false
		select {
		case w = <-pool:
		default:
			c, err := t.Dial(to, t.timeout)
			if err != nil {
				return err
			}
			w, fresh = newRPCStream(c), true
		}
		_ = w.SetReadDeadline(until)
		refusal, err := w.roundTrip(kind, args, data, resp)
		if refusal != "" {
			_ = w.Close()
			return errors.New(refusal)
		}
		if err == nil {
			select {
			case pool <- w:
				return nil
			default:
			}
		}
		if _ = w.Close(); err == nil || fresh || !time.Now().Before(until) {
			return err
		}
	}
}

// Close implements raft.WithClose.
func (t *transport) Close() error {
	for _, found := range t.pools.Range {
		for range maxPool {
			select {
			case w := <-found.(chan *rpcStream):
				_ = w.Close()
			default:
			}
		}
	}
	return t.streamLayer.Close()
}

// RequestVote implements raft.Transport.
func (t *transport) RequestVote(_ raft.ServerID, to raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return t.roundTrip(to, kindVote, args, nil, resp)
}

// RequestPreVote implements raft.WithPreVote.
func (t *transport) RequestPreVote(_ raft.ServerID, to raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if until := t.yieldUntil.Load(); until != nil {
		select {
		case <-time.After(time.Until(*until)):
		case <-t.closed:
		}
	}
	return t.roundTrip(to, kindPreVote, args, nil, resp)
}

// TimeoutNow implements raft.Transport.
func (t *transport) TimeoutNow(_ raft.ServerID, to raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return t.roundTrip(to, kindTimeoutNow, args, nil, resp)
}

// InstallSnapshot implements raft.Transport.
func (t *transport) InstallSnapshot(_ raft.ServerID, to raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	return t.roundTrip(to, kindSnapshot, args, data, resp)
}

// resendDelay is the delay before undelivered entries are sent again.
const resendDelay = 25 * time.Millisecond

// AppendEntries implements raft.Transport. It retries until it gets a response or this voter is no
// longer the follower's leader.
func (t *transport) AppendEntries(_ raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if t.aligner != nil && len(args.Entries) == 0 {
		t.aligner.wait(isHeartbeat(args))
		defer t.aligner.observeRoundTrip(time.Now())
	}
	for {
		for t.stalls != nil && t.stalls() && t.leads(to, args.Term) {
			time.Sleep(resendDelay)
		}
		request := t.acks.nextRequestNumber()
		err := t.roundTrip(to, kindAppend, args, nil, resp)
		t.progress.record(to, args, resp, err)
		if err == nil && resp.Success {
			t.acks.recordAck(to, request)
		}
		if err == nil || !t.leads(to, args.Term) {
			return err
		}
		time.Sleep(resendDelay)
	}
}

// AppendEntriesPipeline implements raft.Transport. Pipelining is disabled, because Raft v1.7.3
// deadlocks if the pipeline is full when a follower replies with a higher term: the sender waits
// for a consumer that has exited, and Shutdown waits for the sender. The token changes too rarely
// to need a pipeline.
func (t *transport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}
