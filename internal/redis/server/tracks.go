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
type tracks struct {
	keeper        *tracking.Keeper // nil if tracking is off
	mode          tracking.Mode
	optIn, optOut bool
	excepted      bool         // CLIENT CACHING overrides optIn or optOut for the next command or transaction
	to            atomic.Int64 // client that receives the invalidations; 0 for this one
	broken        atomic.Bool  // that client has disconnected
	shown         atomic.Int32 // for other sessions: 0, trackRead or trackBroadcast
	seen          uint64       // tracking.Table.Next when the session last had no view
}

// describe returns the flags and the redirect ID for CLIENT LIST. It is safe to call from any
// goroutine.
func (t *tracks) describe() (flags string, redirect int64) {
	state := t.shown.Load()
	if state == 0 {
		return "", -1
	}
	flags = "t"
	if t.broken.Load() {
		flags += "R"
	}
	if state == trackBroadcast {
		flags += "B"
	}
	return flags, t.to.Load()
}

// Values of trackingState.visibleMode.
const (
	trackRead = iota + 1
	trackBroadcast
)

// initTracking wraps the command handlers, so that they report the keys that they read and the
// records that they write.
func (s *Server) trackKeys() {
	s.tracking.Limit(tracking.DefaultLimit)
	s.home.Table.Each(func(cmd *commands.Command) {
		do, reads := cmd.Do, readsKeys(cmd)
		if do == nil || !reads && !cmd.Has(commands.Write) {
			return
		}
		cmd.Do = func(c *commands.Call) error {
			if s.tracking.Used() {
				session := c.Host.(*Session)
				if reads {
					session.remember(c.Cmd, c.Args, false)
				} else {
					session.author(c)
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
func (s *Session) remember(cmd *commands.Command, args [][]byte, late bool) {
	t := &s.listening.tracks
	if t.keeper == nil || !late && !t.mode.Broadcast && t.excepted != t.optIn {
		return
	}
	s.listening.hold() // in broadcast mode too: an invalidation before the reply would leave a stale value cached
	cmd.EachKey(args, func(i int, _ commands.Access) bool {
		if !t.mode.Broadcast {
			s.srv.tracking.Remember(t.keeper, args[i])
		}
		if late || (s.readsOld() || s.srv.contact.logLost.Load()) && t.mode.Wants(args[i]) {
			s.Invalidate(tracking.NewNotice(slices.Clone(args[i])))
		}
		return true
	})
}

// viewIsStale reports whether the view is pinned, as in a transaction, and writes have been applied
// since. The key was not yet tracked when the invalidations for those writes were sent.
func (s *Session) readsOld() bool {
	return s.view != nil && s.view.Changes() == 0 && s.srv.tracking.Next() != s.listening.tracks.seen
}

// trackForwardedReads is called before the commands up to end are forwarded. This node sends the
// invalidations when it applies the changes.
func (s *Session) rememberRemote(end int) {
	t := &s.listening.tracks
	if t.keeper == nil {
		return
	}
	late := s.call.status().Mode == "lagged"
	for i := s.next; i < end; i++ {
		e := &s.batch[i]
		if readsKeys(e.cmd) || e.cmd.RunsScript() { // only a script's declared keys are known here
			s.remember(e.cmd, e.args, late)
		}
		if e.cmd.Name == "exec" {
			for _, q := range s.tx.queued {
				if readsKeys(q.cmd) || q.cmd.RunsScript() {
					s.remember(q.cmd, q.args, late)
				}
			}
		}
		t.excepted = false // the override applies only to the first command
	}
}

// updateTracking is called after each command. It ends a CLIENT CACHING override, which lasts for
// one command or one transaction.
func (s *Session) tracked(e *entry) {
	t := &s.listening.tracks
	if t.keeper == nil || e.cmd == nil {
		t.excepted = false
		return
	}
	if s.view == nil {
		t.seen = s.srv.tracking.Next()
	}
	t.excepted = t.excepted && (e.cmd.Full == "client|caching" || s.tx.open && e.cmd.Name != "exec")
	if t.mode.NoLoop && e.cmd.Has(commands.Write) && s.mode == modeView { // the write was forwarded to the active
		s.srv.tracking.Wrote(t.keeper, s.fwd.written, true)
	}
}

// trackWrite is called before a command writes. The resulting invalidations are sent to this client
// after the reply or, with NOLOOP, not at all.
func (s *Session) author(c *commands.Call) {
	t := &s.listening.tracks
	if t.keeper == nil || c.Txn == nil {
		return
	}
	readsAhead := len(s.batch) > 1 || c.InExec || c.Cmd.RunsScript()
	c.Txn.Then(func(lsn wal.LSN) {
		if lsn == 0 {
			return
		}
		s.listening.hold()
		if t.mode.NoLoop {
			s.srv.tracking.Wrote(t.keeper, lsn, readsAhead)
		}
	})
}

// Invalidate implements tracking.Client.
func (s *Session) Invalidate(n *tracking.Notice) {
	t, told := &s.listening.tracks, s
	id := t.to.Load()
	if id != 0 {
		if told = s.srv.session(id); told == nil {
			t.broken.Store(true)
			s.redirectBroke(id)
			return
		}
	}
	// RESP2 has no push messages, so only a subscribed redirect target can receive invalidations.
	if proto := int(told.info.Proto.Load()); proto > 2 || id != 0 && told.subscribed() {
		if id != 0 {
			told.summon()
		}
		if told.listening.push(n.Encode(proto)); told.listening.behind() > longestLate {
			told.info.Close() // the target has been busy for too long
		}
	}
}

// maxPendingPushBytes limits the invalidations that are held for a connection until its reply is
// sent.
const longestLate = 8 << 20

func (s *Session) redirectBroke(id int64) {
	if s.info.Proto.Load() > 2 {
		w := resp.NewWriter(1 << 10)
		w.SetProto(3)
		w.Push(2)
		w.BulkString("tracking-redir-broken")
		w.Int(id)
		s.listening.push(w.Bytes())
	}
}

// session returns the session with the given ID, or nil if there is none.
func (s *Server) session(id int64) *Session {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.sessions[id]
}

// track enables tracking or changes its mode.
func (s *Session) track(m tracking.Mode) {
	t := &s.listening.tracks
	s.srv.watchContact()
	m.MayRead = nil
	if u := s.user; u != nil && !u.MayReadAll() {
		// Any pattern will do, as for EXISTS and STRLEN, whose replies a client may cache.
		m.MayRead = func(key []byte) bool { return u.MayKey(key, false, false) }
	}
	t.shown.Store(trackRead)
	if m.Broadcast {
		t.shown.Store(trackBroadcast)
	}
	if t.mode = m; t.keeper != nil {
		s.srv.tracking.Change(t.keeper, m)
		return
	}
	s.beginListening()
	t.keeper = s.srv.tracking.Begin(s, m)
}

func (s *Session) untrack() {
	t := &s.listening.tracks
	if t.keeper != nil {
		s.srv.tracking.End(t.keeper)
		s.listening.end()
	}
	t.keeper, t.mode, t.optIn, t.optOut, t.excepted = nil, tracking.Mode{}, false, false, false
	t.shown.Store(0)
	t.to.Store(0)
	t.broken.Store(false)
}
