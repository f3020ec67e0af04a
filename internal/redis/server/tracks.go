package server

import (
	"slices"
	"sync/atomic"

	"repld/internal/redis/commands"
	"repld/internal/redis/resp"
	"repld/internal/redis/tracking"
	"repld/wal"
)

// tracks is the part of a session whose client keeps values and wants to be told when they are old.
type tracks struct {
	keeper        *tracking.Keeper // nil: it does not
	mode          tracking.Mode
	optIn, optOut bool
	excepted      bool         // CLIENT CACHING has said that the next command, or transaction, is an exception from that
	to            atomic.Int64 // the connection that is told, 0: this one
	broken        atomic.Bool  // there is none any more
	shown         atomic.Int32 // for others: 0, trackRead or trackBroadcast
	seen          uint64       // tracking.Table.Next, when the session had no view
}

// describe are the flags and the redirection that CLIENT LIST shows. Others may ask.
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

// States of tracks.shown.
const (
	trackRead = iota + 1
	trackBroadcast
)

// trackKeys has the commands of the server say which keys they read, and which records they write.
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

// readsKeys reports whether clients may keep what a command answers. Of a script these are the answers to its commands.
func readsKeys(cmd *commands.Command) bool { return cmd.Has(commands.Read) && cmd.Group != "scripting" }

// remember is called before a command reads. From now on what tells that a value is old is held until the answer is on its way. Where changes are seen late the client is to keep nothing: it is told at once.
func (s *Session) remember(cmd *commands.Command, args [][]byte, late bool) {
	t := &s.listening.tracks
	if t.keeper == nil || !late && !t.mode.Broadcast && t.excepted != t.optIn {
		return
	}
	s.listening.hold() // also where all changes are told: a notice ahead of the answer would leave the old value with the client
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

// readsOld reports whether the view is a pinned one, as that of a transaction, and something has become visible since: who was told of that did not know of the key yet.
func (s *Session) readsOld() bool {
	return s.view != nil && s.view.Changes() == 0 && s.srv.tracking.Next() != s.listening.tracks.seen
}

// rememberRemote is called before the commands up to end are sent to the active. This node tells of changes when it applies them.
func (s *Session) rememberRemote(end int) {
	t := &s.listening.tracks
	if t.keeper == nil {
		return
	}
	late := s.call.status().Mode == "lagged"
	for i := s.next; i < end; i++ {
		e := &s.batch[i]
		if readsKeys(e.cmd) || e.cmd.RunsScript() { // of a script, only the declared keys are known here
			s.remember(e.cmd, e.args, late)
		}
		if e.cmd.Name == "exec" {
			for _, q := range s.tx.queued {
				if readsKeys(q.cmd) || q.cmd.RunsScript() {
					s.remember(q.cmd, q.args, late)
				}
			}
		}
		t.excepted = false // it was for the first one
	}
}

// tracked is called after each command: an exception was for one, or for a transaction.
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
	if t.mode.NoLoop && e.cmd.Has(commands.Write) && s.mode == modeView { // the active has executed it
		s.srv.tracking.Wrote(t.keeper, s.fwd.written, true)
	}
}

// author is called before a command writes: what it changes is told behind its answer, or not at all.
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
	// With RESP2 nothing can come between replies, so only who listens to channels can be told, for another connection.
	if proto := int(told.info.Proto.Load()); proto > 2 || id != 0 && told.subscribed() {
		if id != 0 {
			told.summon()
		}
		if told.listening.push(n.Encode(proto)); told.listening.behind() > longestLate {
			told.info.Close() // it is busy with something else for too long
		}
	}
}

// longestLate is how many bytes are held for a connection until its answer is out.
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

// session is the one with an id, nil if there is none.
func (s *Server) session(id int64) *Session {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.sessions[id]
}

// track begins to track, or does it in another way from now on.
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
