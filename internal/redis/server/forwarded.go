package server

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/forward"
	"repld/internal/redis/outbox"
	"repld/internal/redis/resp"
)

// ServeForwarded executes the commands that a standby forwards over conn (see package forward). It
// returns when conn or the server closes, or when this node is no longer the active.
func (s *Server) ServeForwarded(conn net.Conn, peer string, version forward.Version) error {
	session := newSession(s, s.lastID.Add(1), "forwarded:"+peer, "forwarded", false)
	session.relayed = true
	session.setAuthed(true) // the standby has authenticated the client
	kicked, kick := context.WithCancel(s.ctx)
	defer kick()
	session.info.CloseCtx = kicked
	f := &linkHandler{s: session, conn: conn, r: bufio.NewReader(conn), version: version}
	if version >= forward.VersionOutcomes {
		session.served = newServedLink(s.opts.Backend.Status().Epoch)
	}
	session.info.Interrupt = func() {
		kick()
		f.wake()
	}
	s.mu.Lock()
	if s.mu.closed {
		s.mu.Unlock()
		// Nothing else would close this link; fails only if already closed.
		_ = conn.SetWriteDeadline(time.Now().Add(s.grace))
		if f.sendIdentity() == nil {
			f.sendFinalRefusal()
		}
		return backend.ErrClosed
	}
	s.mu.sessions[session.info.ID] = session
	s.mu.cuts[session.info.ID] = func() { _ = conn.Close() }
	if session.served != nil {
		s.mu.served[session.served.ID] = session
	}
	s.wg.Add(1)
	s.mu.Unlock()
	defer s.wg.Done()
	defer s.unregister(session)
	defer session.Close()
	defer func() {
		if v := recover(); v != nil {
			(&driver{srv: s, session: session}).reportPanic(v)
		}
	}()
	if err := f.sendIdentity(); err != nil { // after registering, so that a query finds the link
		return err
	}
	for {
		if err := f.serveRequest(s.ctx); err != nil {
			if session.info.CloseRequested.Load() && !f.mayHaveExecuted {
				f.sendFinalRefusal()
				return nil
			}
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		}
	}
}

// maxAnswerBytes limits the size of an answer, not counting its last reply.
const maxAnswerBytes = 4 << 20

// linkHandler serves one forwarding link on the active.
type linkHandler struct {
	s    *Session
	conn net.Conn
	r    *bufio.Reader

	version         forward.Version
	mayHaveExecuted bool // some of the last request may have been executed
	lengths         []uint32
	refusal         string
}

// sendIdentity tells the standby the identity of the link, if its version has one.
func (f *linkHandler) sendIdentity() error {
	if f.s.served == nil {
		return nil
	}
	_, err := f.conn.Write(f.s.served.Append(nil))
	return err
}

// wake interrupts the wait for a request. A request that is being executed is answered first.
func (f *linkHandler) wake() {
	if c, ok := f.conn.(interface{ CloseRead() error }); ok {
		_ = c.CloseRead() // fails only if already closed, which also wakes the reader
		return
	}
	_ = f.conn.SetReadDeadline(expiredDeadline)
}

// sendFinalRefusal refuses any request that is still in transit. No part of it was or will be
// executed, because only complete requests are.
func (f *linkHandler) sendFinalRefusal() {
	f.lengths, f.refusal = f.lengths[:0], "READONLY this link is closed"
	if refusal := f.refusalIfNotActive(); refusal != nil {
		f.refusal = refusal.Error()
	}
	f.s.ClearOutput()
	_ = f.answer() // if this fails, the standby sees the link close
}

// serveRequest reads, executes and answers one request or query.
func (f *linkHandler) serveRequest(ctx context.Context) error {
	f.mayHaveExecuted, f.lengths, f.refusal = false, f.lengths[:0], ""
	kind, err := f.r.Peek(1)
	if err != nil {
		return err
	}
	if kind[0] == forward.QueryByte && f.version >= forward.VersionOutcomes {
		return f.serveQuery()
	}
	r, size, err := forward.ReadRequest(f.r, f.version)
	if err != nil {
		return err
	}
	if r.DB >= kv.Databases {
		return fmt.Errorf("forwarded request: database %d", r.DB)
	}
	// Read the whole request first, so that a network failure cannot split a transaction.
	for size > 0 {
		space := f.s.in.Space()
		n, err := f.r.Read(space[:min(uint64(len(space)), size)])
		f.s.in.Advance(n)
		size -= uint64(n)
		if err != nil && size > 0 {
			return err
		}
	}
	f.mayHaveExecuted = true
	if err := f.loadClientState(r); err != nil {
		f.refusal = "NOPERM the active cannot read this user's ACL rules: " + err.Error()
	} else if err := f.execute(ctx, r.Commands); err != nil {
		return err
	}
	return f.answer()
}

// loadClientState gives the session the state of the client that sent a request. The previous
// request may have come from another client.
func (f *linkHandler) loadClientState(r forward.Request) (err error) {
	s := f.s
	s.setProto(r.Proto)
	s.writeBlock, s.lastWrite, s.call.DB = nil, r.Last, r.DB
	if s.served != nil {
		s.served.beginRequest(r)
	}
	s.user, err = s.srv.rights.User(s.srv.shared.Table, r.Rights)
	return err
}

// serveQuery reads and answers a forward.OutcomeQuery.
func (f *linkHandler) serveQuery() error {
	q, err := forward.ReadOutcomeQuery(f.r)
	if err != nil {
		return err
	}
	o, err := f.s.srv.forwardedOutcome(f.s.info.CloseCtx, q)
	if err != nil {
		f.refusal = err.Error()
		return f.answer()
	}
	head := forward.AnswerHeader{Last: o.Last}
	for _, reply := range o.Replies {
		head.Lengths = append(head.Lengths, uint32(len(reply)))
	}
	return f.write(head, slices.Concat(o.Replies...))
}

// execute runs the request's commands until one batch is refused.
func (f *linkHandler) execute(ctx context.Context, count int) error {
	s := f.s
	for len(f.lengths) < count {
		from := s.out.Len()
		if refusal := f.refusalIfNotActive(); refusal != nil {
			f.refusal = refusal.Error()
			return nil
		}
		if s.served != nil && s.served.fenced.Load() {
			return io.EOF // the standby no longer waits for the answer
		}
		if from > maxAnswerBytes && !s.batchInProgress() {
			// The standby sends the rest again.
			f.refusal = "TRYAGAIN the replies so far are enough for one answer"
			return nil
		}
		s.refused = nil
		switch st := s.Step(ctx); st {
		case Waiting:
			f.awaitBackend(ctx)
		case Blocking:
			s.RunBlocking(ctx)
		case NeedInput:
			return errors.New("forwarded request has fewer commands than it says")
		case Flush, Deliver, Closing:
		}
		if s.closing && s.refused == nil && (s.batchInProgress() || s.closesIfUnknown()) {
			return io.EOF // without an answer
		}
		if s.batchInProgress() {
			continue // a read batch or a streamed reply has more chunks
		}
		refusal := s.refused
		if refusal == nil && s.mode == modeView && f.readsFailed() {
			refusal = f.refusalIfNotActive()
		}
		if refusal != nil {
			s.out.Truncate(from)
			f.refusal = refusal.Error()
			return nil
		}
		s.sendPublished() // not earlier, because the standby resends a refused batch
		for i := range s.batch {
			f.lengths = append(f.lengths, uint32(s.batch[i].to-s.batch[i].from))
		}
		if s.closing && len(f.lengths) < count {
			return errors.New("forwarded session ended")
		}
	}
	return nil
}

// progressInterval is how often a blocked request gets a new stamp. If it kept its first stamp, the
// expiry of other requests' replies would make its outcome unknown once it had blocked for
// replyMargin.
const progressInterval = replyMargin / 6

// awaitBackend waits for the Backend's result and passes it to the session. It also watches the
// link, which the standby closes if the client of a blocked command disconnects.
func (f *linkHandler) awaitBackend(ctx context.Context) {
	var progress <-chan time.Time
	if f.s.blockState.waiting.Load() {
		if f.s.served.savesReplies() {
			progress = time.Tick(progressInterval)
		}
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			if _, err := f.r.Peek(1); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) && !isTimeout(err) {
				f.s.cancelBlocked()
			}
		}()
		defer func() {
			// Fails only if already closed, which also wakes the reader.
			_ = f.conn.SetReadDeadline(expiredDeadline)
			<-ended
			_ = f.conn.SetReadDeadline(time.Time{})
			if f.s.info.CloseRequested.Load() {
				f.wake() // its deadline was just cleared
			}
		}()
	}
	for {
		select {
		case <-f.s.ResultReady():
			f.s.SettleBatch()
			return
		case <-ctx.Done():
			f.s.AbandonSubmission()
			return
		case <-progress:
			if stamp := f.s.srv.opts.Backend.Status().Committed; f.s.served.raiseStamp(stamp) {
				if _, err := f.conn.Write(forward.EncodeProgress(stamp)); err != nil {
					_ = f.conn.Close() // no answer may follow a partly written message
					f.s.cancelBlocked()
				}
			}
		}
	}
}

func isTimeout(err error) bool {
	var n net.Error
	return errors.As(err, &n) && n.Timeout()
}

// refusalIfNotActive returns a READONLY error, or nil if this node is the active.
func (f *linkHandler) refusalIfNotActive() *resp.Error {
	if f.s.srv.opts.Backend.Active() {
		return nil
	}
	st := f.s.srv.opts.Backend.Status()
	if st.Role == backend.RoleActive {
		return nil
	}
	return backend.ReadOnlyError(st.Epoch, st.Active)
}

// readsFailed reports whether a read in the batch failed because of the node's state (MASTERDOWN or
// LOADING).
func (f *linkHandler) readsFailed() bool {
	out := f.s.out.Bytes()
	for i := range f.s.batch {
		e := &f.s.batch[i]
		if e.to-e.from > 11 && (string(out[e.from:e.from+11]) == "-MASTERDOWN" || string(out[e.from:e.from+8]) == "-LOADING") {
			return true
		}
	}
	return false
}

func (f *linkHandler) answer() error {
	s := f.s
	head := forward.AnswerHeader{Last: s.lastWrite, Lengths: f.lengths, Refusal: f.refusal}
	if s.served != nil {
		head.Written, s.served.unsaved = s.served.written, nil
	}
	err := f.write(head, s.out.Bytes())
	s.ClearOutput()
	if err == nil && f.refusal != "" {
		return io.EOF // close the link, so that the rest of the request is not executed
	}
	return err
}

func (f *linkHandler) write(head forward.AnswerHeader, replies []byte) error {
	b := head.Append(make([]byte, 0, 64), f.version)
	if len(replies) < outbox.NoCopyThreshold { // longer ones are not copied
		b, replies = append(b, replies...), nil
	}
	_, err := f.conn.Write(b)
	if err == nil && replies != nil {
		_, err = f.conn.Write(replies)
	}
	return err
}
