package server

import (
	"slices"
	"sync/atomic"

	"repld/internal/redis/commands"
	"repld/internal/redis/resp"
	"repld/internal/redis/tracking"
	"repld/wal"
)

// trackingState is the session state for client-side caching (CLIENT TRACKING).
type trackingState struct {
	subscriber    *tracking.Subscriber // nil if tracking is off
	mode          tracking.Mode
	optIn, optOut bool
	// CLIENT CACHING overrides optIn or optOut for the next command or transaction.
	cachingOverride bool
	redirectID      atomic.Int64 // client that receives the invalidations; 0 for this one
	redirectBroken  atomic.Bool  // that client has disconnected
	quit            atomic.Bool  // this client has sent QUIT, so redirects to it are broken
	visibleMode     atomic.Int32 // for other sessions: 0, trackRead or trackBroadcast
	seenLSN         uint64       // tracking.Table.NextLSN before the view was opened
}

// describe returns the flags and the redirect ID for CLIENT LIST. It is safe to call from any
// goroutine.
func (t *trackingState) describe() (flags string, redirect int64) {
	state := t.visibleMode.Load()
	if state == 0 {
		return "", -1
	}
	flags = "t"
	if t.redirectBroken.Load() {
		flags += "R"
	}
	if state == trackBroadcast {
		flags += "B"
	}
	return flags, t.redirectID.Load()
}

// Values of trackingState.visibleMode.
const (
	trackRead = iota + 1
	trackBroadcast
)

// initTracking wraps the command handlers, so that they report the keys that they read and the
// records that they write.
func (s *Server) initTracking() {
	s.tracking.SetLimit(tracking.DefaultLimit)
	s.shared.Table.Each(func(cmd *commands.Command) {
		do, reads := cmd.Do, readsKeys(cmd)
		if do == nil || !reads && !cmd.Has(commands.Write) {
			return
		}
		cmd.Do = func(c *commands.Call) error {
			if s.tracking.InUse() {
				session := c.Host.(*Session)
				if reads {
					session.trackReads(c.Cmd, c.Args, false)
				} else {
					session.trackWrite(c)
				}
			}
			return do(c)
		}
	})
}

// readsKeys reports whether clients may cache the reply to cmd. For a script, the commands that it
// calls are tracked instead.
func readsKeys(cmd *commands.Command) bool { return cmd.Has(commands.Read) && cmd.Group != "scripting" }

// trackReads registers the keys of a command before it reads them. Invalidations are held from now
// until the reply is queued. If this node sees changes late, the client must not cache the values,
// so they are invalidated immediately.
func (s *Session) trackReads(cmd *commands.Command, args [][]byte, lagged bool) {
	t := &s.pushes.trackingState
	if t.subscriber == nil || !lagged && !t.mode.Broadcast && t.cachingOverride != t.optIn {
		return
	}
	// In broadcast mode too: an invalidation before the reply would leave a stale value cached.
	s.pushes.hold()
	cmd.EachKey(args, func(i int, _ commands.KeyAccess) bool {
		if !t.mode.Broadcast {
			s.srv.tracking.Track(t.subscriber, args[i])
		}
		if lagged || (s.viewIsStale() || s.srv.contact.logLost.Load()) && t.mode.Wants(args[i]) {
			s.Invalidate(tracking.NewInvalidation(slices.Clone(args[i])))
		}
		return true
	})
}

// viewIsStale reports whether the view is pinned, as in a transaction, and writes have been applied
// since. The key was not yet tracked when the invalidations for those writes were sent.
func (s *Session) viewIsStale() bool {
	return s.view != nil && s.view.ChangeCounter() == 0 && s.srv.tracking.NextLSN() != s.pushes.trackingState.seenLSN
}

// trackForwarded is called before the commands up to end are forwarded. This node sends the
// invalidations when it applies the changes. As on the active, they follow the reply.
func (s *Session) trackForwarded(end int) {
	t := &s.pushes.trackingState
	if t.subscriber == nil {
		return
	}
	lagged := s.call.groupStatus().Mode == "lagged"
	for i := s.next; i < end; i++ {
		e := &s.batch[i]
		if e.mayBlock {
			break // messages must not wait with it; see relayReply
		}
		if s.fwd.hasEffects(e) {
			s.pushes.hold()
		}
		// Only a script's declared keys are known here.
		cmd, args := s.srv.shared.Table.Unwrap(e.cmd, e.args)
		if cmd != nil && (readsKeys(cmd) || cmd.RunsScript()) {
			s.trackReads(cmd, args, lagged)
		}
		if e.cmd.Name == "exec" {
			for _, q := range s.tx.queued {
				if readsKeys(q.cmd) || q.runsScript() {
					s.trackReads(q.cmd, q.args, lagged)
				}
			}
		}
		t.cachingOverride = false // the override applies only to the first command
	}
}

// updateTracking is called after each command. It ends a CLIENT CACHING override, which lasts for
// one command or one transaction.
func (s *Session) updateTracking(e *batchEntry) {
	t := &s.pushes.trackingState
	if t.subscriber == nil || e.cmd == nil {
		t.cachingOverride = false
		return
	}
	t.cachingOverride = t.cachingOverride && (e.cmd.Full == "client|caching" || s.tx.open && e.cmd.Name != "exec")
	if t.mode.NoLoop && e.cmd.Has(commands.Write) && s.mode == modeView {
		// The write was forwarded to the active.
		s.srv.tracking.RecordWriter(t.subscriber, s.fwd.written, true)
	}
}

// trackWrite is called before a command writes. The resulting invalidations are sent to this client
// after the reply or, with NOLOOP, not at all.
func (s *Session) trackWrite(c *commands.Call) {
	t := &s.pushes.trackingState
	if t.subscriber == nil || c.Txn == nil {
		return
	}
	readsAhead := len(s.batch) > 1 || c.InExec || c.Cmd.RunsScript()
	c.Txn.OnAppend(func(lsn wal.LSN) {
		if lsn == 0 {
			return
		}
		s.pushes.hold()
		if t.mode.NoLoop {
			s.srv.tracking.RecordWriter(t.subscriber, lsn, readsAhead)
		}
	})
}

// Invalidate implements tracking.Client.
func (s *Session) Invalidate(n *tracking.Invalidation) {
	t, target := &s.pushes.trackingState, s
	id := t.redirectID.Load()
	if id != 0 {
		if target = s.srv.session(id); target == nil || target.pushes.quit.Load() {
			t.redirectBroken.Store(true)
			s.notifyRedirectBroken(id)
			return
		}
	}
	// RESP2 has no push messages, so only a subscribed redirect target can receive invalidations.
	if proto := int(target.info.Proto.Load()); proto > 2 || id != 0 && target.subscribed() {
		if id != 0 {
			target.requestPush()
		}
		target.pushOrClose(n.Encode(proto))
	}
}

func (s *Session) notifyRedirectBroken(id int64) {
	if s.info.Proto.Load() > 2 {
		w := resp.NewWriter(1 << 10)
		w.SetProto(3)
		w.Push(2)
		w.BulkString("tracking-redir-broken")
		w.Int(id)
		s.pushes.push(w.Bytes())
	}
}

// session returns the session with the given ID, or nil if there is none.
func (s *Server) session(id int64) *Session {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.sessions[id]
}

// enableTracking enables tracking or changes its mode.
func (s *Session) enableTracking(m tracking.Mode) {
	t := &s.pushes.trackingState
	s.srv.watchIsolation()
	m.MayRead = nil
	if u := s.user; u != nil && !u.MayReadAll() {
		// Any pattern will do, as for EXISTS and STRLEN, whose replies a client may cache.
		m.MayRead = func(key []byte) bool { return u.MayAccessKey(key, false, false) }
	}
	t.visibleMode.Store(trackRead)
	if m.Broadcast {
		t.visibleMode.Store(trackBroadcast)
	}
	if t.mode = m; t.subscriber != nil {
		s.srv.tracking.SetMode(t.subscriber, m)
		return
	}
	s.addPushSource()
	t.subscriber = s.srv.tracking.Subscribe(s, m)
}

func (s *Session) disableTracking() {
	t := &s.pushes.trackingState
	if t.subscriber != nil {
		s.srv.tracking.Unsubscribe(t.subscriber)
		s.pushes.removeSource()
	}
	t.subscriber, t.mode, t.optIn, t.optOut, t.cachingOverride = nil, tracking.Mode{}, false, false, false
	t.visibleMode.Store(0)
	t.redirectID.Store(0)
	t.redirectBroken.Store(false)
}
