package server

import (
	"slices"
	"sync/atomic"

	"repld/internal/redis/acl"
	"repld/internal/redis/commands"
	"repld/internal/redis/ending"
	"repld/internal/redis/info"
	"repld/internal/redis/resp"
	"repld/internal/redis/tracking"
	"repld/wal"
)

// tracker implements client-side caching (CLIENT TRACKING) for one session. It registers the keys
// that the session reads, and sends their invalidations so that none overtakes the reply with the
// old value. Other goroutines call Invalidate and describe, and read the atomic fields.
type tracker struct {
	srv    *Server
	client *info.Client
	pushes *pushQueue
	reads  *committedReader

	subscriber    *tracking.Subscriber // nil if tracking is off
	mode          tracking.Mode
	optIn, optOut bool
	// CLIENT CACHING overrides optIn or optOut for the next command or transaction.
	cachingOverride bool
	hasRead         bool         // the batch has a read that the client may cache
	redirectID      atomic.Int64 // client that receives the invalidations; 0 for this one
	redirectBroken  atomic.Bool  // that client has disconnected
	visibleMode     atomic.Int32 // for other sessions: 0, trackRead or trackBroadcast
}

// describe returns the flags and the redirect ID for CLIENT LIST. It is safe to call from any
// goroutine.
func (t *tracker) describe() (flags string, redirect int64) {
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

// Values of tracker.visibleMode.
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
				session := sessionOf(c)
				switch {
				case reads && session.agent != nil:
					session.agent.tracked.trackReads(c, &session.reads)
				case reads:
					session.tracker.trackReads(c.Cmd, c.Args, false)
				default:
					session.tracker.trackWrite(c, len(session.batch.entries) > 1)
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
func (t *tracker) trackReads(cmd *commands.Command, args [][]byte, lagged bool) {
	if t.subscriber == nil || !lagged && !t.mode.Broadcast && t.cachingOverride != t.optIn {
		return
	}
	// In broadcast mode too: an invalidation before the reply would leave a stale value cached.
	t.pushes.hold()
	t.hasRead = true
	cmd.EachKey(args, func(i int, _ commands.KeyAccess) bool {
		if !t.mode.Broadcast {
			t.srv.tracking.Track(t.subscriber, args[i])
		}
		if lagged || (t.reads.isStale() || t.srv.contact.logLost.Load()) && t.mode.Wants(args[i]) {
			t.Invalidate(tracking.NewInvalidation(slices.Clone(args[i])))
		}
		return true
	})
}

// trackWrite is called before a command writes. The resulting invalidations are sent to this client
// after the reply or, with NOLOOP, not at all.
func (t *tracker) trackWrite(c *commands.Call, pipelined bool) {
	if t.subscriber == nil || c.Txn == nil {
		return
	}
	readsAhead := pipelined || c.InExec || c.Cmd.RunsScript()
	c.Txn.OnAppend(func(lsn wal.LSN) {
		if lsn == 0 {
			return
		}
		t.pushes.hold()
		if t.mode.NoLoop {
			t.srv.tracking.RecordWriter(t.subscriber, lsn, readsAhead)
		}
	})
}

// endCommand ends a CLIENT CACHING override, which lasts for one command or one transaction. It
// reports whether cmd was a write whose invalidations the client does not want.
func (t *tracker) endCommand(cmd *commands.Command, inTransaction bool) (noLoopWrite bool) {
	if t.subscriber == nil || cmd == nil {
		t.cachingOverride = false
		return false
	}
	t.cachingOverride = t.cachingOverride && (cmd.Full == "client|caching" || inTransaction && cmd.Name != "exec")
	return t.mode.NoLoop && cmd.Has(commands.Write)
}

// recordForwardedWrite keeps the invalidations of a write that the active executed from the client.
func (t *tracker) recordForwardedWrite(lsn wal.LSN) {
	if t.srv.agent == nil { // whose invalidations name no record
		t.srv.tracking.RecordWriter(t.subscriber, lsn, true)
	}
}

// Invalidate implements [tracking.Client].
func (t *tracker) Invalidate(n *tracking.Invalidation) {
	target, id := t, t.redirectID.Load()
	if id != 0 {
		other := t.srv.session(id)
		// A session is unregistered only after its client has the reply to QUIT.
		if other == nil || !other.end.Allows(ending.Start) {
			t.redirectBroken.Store(true)
			t.notifyRedirectBroken(id)
			return
		}
		target = &other.tracker
	}
	// RESP2 has no push messages, so only a subscribed redirect target can receive invalidations.
	if proto := int(target.client.Proto.Load()); proto > 2 || id != 0 && target.client.Subscribed() {
		if id != 0 {
			target.pushes.request()
		}
		target.pushes.pushOrClose(n.Encode(proto))
	}
}

func (t *tracker) notifyRedirectBroken(id int64) {
	if t.client.Proto.Load() > 2 {
		w := resp.NewWriter(1 << 10)
		w.SetProto(3)
		w.Push(2)
		w.BulkString("tracking-redir-broken")
		w.Int(id)
		t.pushes.push(w.Bytes())
	}
}

// enable enables tracking of the keys that u may read, or changes its mode.
func (t *tracker) enable(m tracking.Mode, u *acl.User) {
	t.srv.watchIsolation()
	m.MayRead = nil
	if u != nil && !u.MayReadAll() {
		// Any pattern will do, as for EXISTS and STRLEN, whose replies a client may cache.
		m.MayRead = func(key []byte) bool { return u.MayAccessKey(key, false, false) }
	}
	t.visibleMode.Store(trackRead)
	if m.Broadcast {
		t.visibleMode.Store(trackBroadcast)
	}
	if t.mode = m; t.subscriber != nil {
		t.srv.tracking.SetMode(t.subscriber, m)
		return
	}
	t.pushes.addSource()
	t.subscriber = t.srv.tracking.Subscribe(t, m)
}

func (t *tracker) disable() {
	if t.subscriber != nil {
		if t.srv.agent != nil {
			t.leaveRelay()
		}
		t.srv.tracking.Unsubscribe(t.subscriber)
		t.pushes.removeSource()
	}
	t.subscriber, t.mode, t.optIn, t.optOut, t.cachingOverride = nil, tracking.Mode{}, false, false, false
	t.visibleMode.Store(0)
	t.redirectID.Store(0)
	t.redirectBroken.Store(false)
}
