package raftstore

import (
	"bufio"
	"cmp"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
)

// transport carries raft's requests in the format of raft.NetworkTransport, which older programs use:
//
//	request  kind u8 | msgpack | for a snapshot, its bytes
//	answer   msgpack of an error's text, "" for none | msgpack
//
// That one has 256 KiB of buffer for each stream, three quarters of what a witness holds. And this one has more patience:
//
//   - A connection that raft kept may lead to a process that has been restarted since. Raft asks for a vote once, and one that is lost to such a connection costs a
//     whole election timeout.
//   - Raft rests after each entry that it could not deliver, twice as long each time, up to 10 s, and nothing wakes it. A voter that was away for some seconds
//     would be deaf to the leader for as long again, and with the third one gone nothing could be decided meanwhile.
type transport struct {
	*layer
	timeout time.Duration          // of an answer
	leads   func(term uint64) bool // whether this voter is the leader of the term, and not closing
	pace    *pace                  // nil: none
	kept    sync.Map               // address → chan *wire, of capacity maxPool

	receipts receipts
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

// msgpack is shared, for it remembers the types that it has met.
var msgpack codec.MsgpackHandle

// wire is a stream of requests. It has no deadline for writes: one that fails ends the whole session between two nodes, which has its own, longer, bound.
type wire struct {
	net.Conn
	in  *bufio.Reader
	out *bufio.Writer
	dec *codec.Decoder
	enc *codec.Encoder
}

func newWire(c net.Conn) *wire {
	w := &wire{Conn: c, in: bufio.NewReader(c), out: bufio.NewWriter(c)}
	w.dec, w.enc = codec.NewDecoder(w.in, &msgpack), codec.NewEncoder(w.out, &msgpack)
	return w
}

// ask makes one request. After an error the stream is of no more use.
func (w *wire) ask(kind byte, args any, data io.Reader, resp any) (refusal string, err error) {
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

// ask makes a request on a stream that was kept, and on a new one if that leads nowhere any more.
func (t *transport) ask(to raft.ServerAddress, kind byte, args any, data io.Reader, resp any) error {
	found, _ := t.kept.LoadOrStore(to, make(chan *wire, maxPool))
	pool, until := found.(chan *wire), time.Now().Add(t.timeout)
	if data != nil {
		pool = nil // it cannot be sent twice, and may be left unread
	}
	for {
		var w *wire
		fresh := false
		select {
		case w = <-pool:
		default:
			c, err := t.Dial(to, t.timeout)
			if err != nil {
				return err
			}
			w, fresh = newWire(c), true
		}
		_ = w.SetReadDeadline(until)
		refusal, err := w.ask(kind, args, data, resp)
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
	for _, found := range t.kept.Range {
		for range maxPool {
			select {
			case w := <-found.(chan *wire):
				_ = w.Close()
			default:
			}
		}
	}
	return t.layer.Close()
}

// RequestVote implements raft.Transport.
func (t *transport) RequestVote(_ raft.ServerID, to raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return t.ask(to, kindVote, args, nil, resp)
}

// RequestPreVote implements raft.WithPreVote.
func (t *transport) RequestPreVote(_ raft.ServerID, to raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return t.ask(to, kindPreVote, args, nil, resp)
}

// TimeoutNow implements raft.Transport.
func (t *transport) TimeoutNow(_ raft.ServerID, to raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return t.ask(to, kindTimeoutNow, args, nil, resp)
}

// InstallSnapshot implements raft.Transport.
func (t *transport) InstallSnapshot(_ raft.ServerID, to raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	return t.ask(to, kindSnapshot, args, data, resp)
}

// deliverAgain is how soon entries are sent again.
const deliverAgain = 25 * time.Millisecond

// AppendEntries implements raft.Transport. It goes on until it has an answer, or this voter leads no more.
func (t *transport) AppendEntries(_ raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if t.pace != nil && len(args.Entries) == 0 {
		t.pace.hold(isHeartbeat(args))
		defer t.pace.answered(time.Now())
	}
	for {
		request := t.receipts.next()
		err := t.ask(to, kindAppend, args, nil, resp)
		if err == nil && resp.Success {
			t.receipts.accept(to, request)
		}
		if err == nil || !t.leads(args.Term) {
			return err
		}
		time.Sleep(deliverAgain)
	}
}

// AppendEntriesPipeline implements raft.Transport: there is no pipeline. Raft (v1.8.0) never ends one whose requests are more than it holds when the follower answers
// with a higher term: the sender waits for room, and who would make it has gone; then Shutdown waits for the sender. A token changes far too seldom to need it.
func (t *transport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}
