package server

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/link"
	"repld/internal/redis/outbox"
	"repld/internal/redis/resp"
	"repld/wal"
)

// ServeForwarded executes what sessions of a standby send over conn (see link), until it ends, the server closes, or this node is not the active any more.
// epochs says that the standby speaks link.Epochs: a link may end before its first request has told.
func (s *Server) ServeForwarded(conn net.Conn, peer string, epochs bool) error {
	session := newSession(s, s.lastID.Add(1), "forwarded:"+peer, "forwarded", false)
	session.relayed = true
	session.setAuthed(true) // the standby has asked for the password, and looked at what the user may do
	kicked, kick := context.WithCancel(s.ctx)
	defer kick()
	session.info.Kicked = kicked
	f := &forwarded{s: session, conn: conn, r: bufio.NewReader(conn), epochs: epochs}
	session.info.Wake = func() {
		kick()
		f.wake()
	}
	s.mu.Lock()
	if s.mu.closed {
		s.mu.Unlock()
		_ = conn.SetWriteDeadline(time.Now().Add(s.grace)) // nobody would cut this link; an error means that it is closed
		f.farewell()
		return backend.ErrClosed
	}
	s.mu.sessions[session.info.ID] = session
	s.mu.cuts[session.info.ID] = func() { _ = conn.Close() }
	s.wg.Add(1)
	s.mu.Unlock()
	defer s.wg.Done()
	defer s.forget(session)
	defer session.Close()
	defer func() {
		if v := recover(); v != nil {
			(&driver{srv: s, session: session}).panicked(v)
		}
	}()
	for {
		if err := f.request(s.ctx); err != nil {
			if session.info.Kick.Load() && !f.begun {
				f.farewell()
				return nil
			}
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		}
	}
}

// answerBytes is how long an answer gets, but for its last reply.
const answerBytes = 4 << 20

// forwarded serves one link.
type forwarded struct {
	s    *Session
	conn net.Conn
	r    *bufio.Reader

	epochs  bool // the standby speaks link.Epochs
	begun   bool // some of the last request may have been executed
	lengths []uint32
	refusal string
}

// wake ends the waiting for a request; one that is being executed is answered first.
func (f *forwarded) wake() {
	if c, ok := f.conn.(interface{ CloseRead() error }); ok {
		_ = c.CloseRead() // an error means that it is closed: awake too
		return
	}
	_ = f.conn.SetReadDeadline(longAgo)
}

// farewell answers the request that may be on its way: nothing of it was or will be executed, because only whole requests are.
func (f *forwarded) farewell() {
	f.lengths, f.refusal = f.lengths[:0], "READONLY this link is closed"
	if refusal := f.away(); refusal != nil {
		f.refusal = refusal.Error()
	}
	f.s.Sent()
	_ = f.answer() // the other end learns it from the end of the link otherwise
}

// request reads, executes and answers one request.
func (f *forwarded) request(ctx context.Context) error {
	f.begun = false
	var head [link.RequestHead]byte
	if _, err := io.ReadFull(f.r, head[:]); err != nil {
		return err
	}
	count, size := binary.BigEndian.Uint32(head[10:]), binary.BigEndian.Uint64(head[14:])
	if head[0] != link.Plain && head[0] != link.Epochs || head[1] < 2 || head[1] > 3 || count == 0 || count > link.MaxForwarded {
		return fmt.Errorf("forwarded request: version %d, protocol %d, %d commands", head[0], head[1], count)
	}
	f.s.setProto(int(head[1]))
	f.s.barred = nil // the request before may have been another connection's
	f.s.last = link.Place{LSN: wal.LSN(binary.BigEndian.Uint64(head[2:]))}
	db := 0
	if f.epochs = head[0] == link.Epochs; f.epochs {
		if _, err := io.ReadFull(f.r, head[:link.More]); err != nil {
			return err
		}
		f.s.last.Epoch = wal.Epoch(binary.BigEndian.Uint64(head[:]))
		db = int(head[8])
	}
	if db >= kv.Databases {
		return fmt.Errorf("forwarded request: database %d", db)
	}
	f.s.call.DB = db
	for size > 0 { // whole, before anything is executed: a transaction must not be cut in two by the network
		space := f.s.in.Space()
		n, err := f.r.Read(space[:min(uint64(len(space)), size)])
		f.s.in.Advance(n)
		size -= uint64(n)
		if err != nil && size > 0 {
			return err
		}
	}
	f.begun, f.lengths, f.refusal = true, f.lengths[:0], ""
	if err := f.execute(ctx, int(count)); err != nil {
		return err
	}
	return f.answer()
}

// execute runs the request's commands until one batch is refused.
func (f *forwarded) execute(ctx context.Context, count int) error {
	s := f.s
	for len(f.lengths) < count {
		from := s.out.Len()
		if refusal := f.away(); refusal != nil {
			f.refusal = refusal.Error()
			return nil
		}
		if from > answerBytes && !s.busy() {
			f.refusal = "TRYAGAIN the replies so far are enough for one answer" // the standby sends the rest again
			return nil
		}
		s.refused = nil
		switch st := s.Step(ctx); st {
		case Waiting:
			f.await(ctx)
		case Blocking:
			s.Block(ctx)
		case NeedInput:
			return errors.New("forwarded request has fewer commands than it says")
		}
		if s.busy() {
			continue // a piece of a batch of reads, or of a long reply
		}
		refusal := s.refused
		if refusal == nil && s.mode == modeView && f.readsFailed() {
			refusal = f.away()
		}
		if refusal != nil {
			s.out.Truncate(from)
			f.refusal = refusal.Error()
			return nil
		}
		for i := range s.batch {
			f.lengths = append(f.lengths, uint32(s.batch[i].to-s.batch[i].from))
		}
		if s.closing && len(f.lengths) < count {
			return errors.New("forwarded session ended")
		}
	}
	return nil
}

// await waits for the Backend's answer and takes it. The standby closes the link when the client of a command that waits has gone.
func (f *forwarded) await(ctx context.Context) {
	if f.s.parked.waits.Load() {
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			if _, err := f.r.Peek(1); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) && !isTimeout(err) {
				f.s.leave()
			}
		}()
		defer func() {
			_ = f.conn.SetReadDeadline(longAgo) // an error means that it is closed: awake too
			<-ended
			_ = f.conn.SetReadDeadline(time.Time{})
		}()
	}
	select {
	case <-f.s.Done():
		f.s.Settle()
	case <-ctx.Done():
		f.s.Abandon()
	}
}

func isTimeout(err error) bool {
	var n net.Error
	return errors.As(err, &n) && n.Timeout()
}

// away is the refusal of a node that is not the active, nil on the active.
func (f *forwarded) away() *resp.Error {
	st := f.s.srv.opts.Backend.Status()
	if st.Role == backend.RoleActive {
		return nil
	}
	return backend.ReadOnly(st.Epoch, st.Active)
}

// readsFailed reports whether a read of the batch was answered with an error that has to do with the node.
func (f *forwarded) readsFailed() bool {
	out := f.s.out.Bytes()
	for i := range f.s.batch {
		e := &f.s.batch[i]
		if e.to-e.from > 11 && (string(out[e.from:e.from+11]) == "-MASTERDOWN" || string(out[e.from:e.from+8]) == "-LOADING") {
			return true
		}
	}
	return false
}

func (f *forwarded) answer() error {
	s := f.s
	b := binary.BigEndian.AppendUint64(nil, uint64(s.last.LSN))
	b = binary.BigEndian.AppendUint32(b, uint32(len(f.lengths)))
	if f.epochs {
		b = binary.BigEndian.AppendUint64(b, uint64(s.last.Epoch))
	}
	for _, n := range f.lengths {
		b = binary.BigEndian.AppendUint32(b, n)
	}
	b = binary.BigEndian.AppendUint16(b, uint16(len(f.refusal)))
	b = append(b, f.refusal...)
	replies := s.out.Bytes()
	if len(replies) < outbox.OwnPiece { // longer ones are not copied
		b, replies = append(b, replies...), nil
	}
	_, err := f.conn.Write(b)
	if err == nil && replies != nil {
		_, err = f.conn.Write(replies)
	}
	s.Sent()
	if err == nil && f.refusal != "" {
		return io.EOF // what is left of the request is not executed: the link ends
	}
	return err
}
