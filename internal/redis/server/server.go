package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/connlimit"
	"repld/internal/base/maxprocs"
	"repld/internal/base/membudget"
	"repld/internal/base/writelimit"
	"repld/internal/redis/acl"
	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/conn"
	"repld/internal/redis/control"
	"repld/internal/redis/ending"
	"repld/internal/redis/feed"
	"repld/internal/redis/forward"
	"repld/internal/redis/info"
	"repld/internal/redis/keyspace"
	"repld/internal/redis/params"
	"repld/internal/redis/psyncserver"
	"repld/internal/redis/pubsub"
	"repld/internal/redis/resp"
	"repld/internal/redis/tracking"
	"repld/wal"
)

// Server accepts connections and runs a session on each.
type Server struct {
	opts     Options
	shared   commands.Shared
	leasable map[*commands.Command]bool // see initStandbyLease; nil without a lease
	config   *params.Table
	started  time.Time
	loading  bool         // see [NewLoading]
	agent    *agentServer // see [NewAgent]; nil on a node
	// sharedIDBase is added to the IDs of the clients of ServeAsActive. Their connections may be on
	// different nodes, so an ID from another node must not name a client of this one. It is random,
	// and leaves the IDs exact as floating-point numbers.
	sharedIDBase int64
	grace        time.Duration // how long Close waits for final replies

	// Owned by the caller of ReloadClientLimits.
	configured struct {
		maxClients int
		idle       time.Duration
	}

	// These fields have their own locks or are atomic.
	stats        info.Counters
	slowlog      info.Slowlog
	large        largeKeys
	users        userLists
	links        *forward.Pool
	retries      *forward.Retries
	aclLog       acl.Log
	rights       acl.RightsCache // of the users of forwarded commands
	epochs       appliedEpochs
	contact      isolationWatch
	gateWatch    gateWatch
	secret       atomic.Pointer[Secret]
	limiters     connLimiters
	authThrottle connlimit.AuthThrottle
	maxClients   atomic.Int64
	lastID       atomic.Int64

	refusedWrites  writelimit.Tally
	subscribing    subscribeQueue // connections whose SUBSCRIBE has been read
	arrivals       arrivals
	popsInDoubt    popsInDoubt
	handshaking    subscribeQueue // new connections, whose next command may be one
	handshakeWaits waitBudget
	loopWaits      waitBudget

	modulesOfActive sync.Map // the last answer for each module; see enabledOnActive

	stop    context.CancelFunc // cancels ctx, which ends all waits of sessions
	ctx     context.Context
	loopCtx context.Context // ctx, for the submissions of event loops
	wg      sync.WaitGroup  // sessions

	messages pubsub.Hub
	unsent   pubsub.Unsent
	relay    *forward.PubSubRelay
	events   keyspace.Events
	tracking tracking.Table
	monitors monitors
	replicas psyncserver.Hub
	ttlStats keyspace.TTLStats
	paused   control.ClientPause
	feed     *feed.Feed        // nil if the Backend has no log
	xread    *commands.Command // XREAD, which clients also use to read the feed
	feedCmd  commands.Command  // replaces xread for feed reads

	conns  *conn.Scheduler
	active forward.Forwarder // leads to the active; nil if no session forwards

	mu struct {
		sync.Mutex
		closed    bool
		listeners map[net.Listener]bool // true for those of ServeAsActive
		sessions  map[int64]*Session
		served    map[forward.LinkID]*Session // the sessions of forwarding links
		leaving   string                      // see DrainLinks
		cuts      map[int64]func()            // force-closes each connection, by session ID
		shutdowns []shutdownClient
	}
}

// New makes a server that serves o.Backend. Call Serve for each listener.
func New(o Options) (*Server, error) { return newServer(o, nil) }

func newServer(o Options, agent *agentServer) (*Server, error) {
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}
	s := &Server{opts: o, agent: agent, started: time.Now(), grace: closeGrace, sharedIDBase: (1 + rand.Int64N(1<<20-1)) << 32}
	s.shared.Table, s.shared.MaxString = allCommands(), o.Limits.MaxBulk
	s.shared.Table.Each(addAudit)
	if o.Cluster != nil {
		s.shared.OwnsSlot = s.ownsSlot
		s.messages.Broadcast = o.Cluster.Broadcast
		inspectSubscribersLocally(s.shared.Table)
	}
	s.initKeyspaceEvents()
	s.initTracking()
	s.initFeed()
	s.initModules()
	s.initStandbyLease()
	s.replicas.Source, _ = o.Backend.(psyncserver.Source)
	s.replicas.Modules = s.shared.EnabledModules
	s.replicas.Logger = o.Logger
	s.replicas.LogLimiter = o.LogLimiter
	s.ttlStats.Count = s.countExpiring
	s.shared.Scripts = &commands.Scripts{Limit: o.ScriptLimit, Budget: o.Memory, Log: s.scriptLog, RedisVersion: o.RedisVersion}
	s.shared.AgreedTime = o.AgreedTime
	s.shared.Version = resp.ParseVersion(o.RedisVersion)
	s.shared.Table.UseTipsOf(s.shared.Version)
	s.configured.maxClients = o.MaxClients
	s.configured.idle = o.IdleTimeout
	s.config = params.New(s.serverParams(), s.replicatedSetting)
	s.setBusyAfter(defaultBusyAfterMillis)
	if err := s.config.Configure("notify-keyspace-events", o.Events); err != nil {
		return nil, err
	}
	s.large.seed = maphash.MakeSeed()
	s.users.file.Store(o.ACL)
	s.users.admitted.Store(o.ACL)
	s.aclLog.SetMaxLen(acl.DefaultLogLen)
	s.slowlog.Threshold.Store(int64(o.SlowlogThreshold))
	s.slowlog.SetMaxLen(o.SlowlogEntries)
	s.secret.Store(&s.opts.Password)
	s.initLimiters()
	s.setQuotas(o.Memory)
	s.maxClients.Store(int64(o.MaxClients))
	s.ctx, s.stop = context.WithCancel(context.Background())
	s.loopCtx = backend.OnLoop(s.ctx)
	loops := maxprocs.Loops
	if s.agent != nil {
		loops = func() int { return 1 } // which orders its connections; see [arrivals]
	}
	s.conns = conn.NewScheduler(s.ctx, conn.Options{
		Loops:             loops,
		IdleTimeout:       o.IdleTimeout,
		PartialTimeout:    o.PartialTimeout,
		MinBytesPerSecond: o.MinBytesPerSecond,
		WriteTimeout:      o.WriteTimeout,
		MaxOutputBytes:    o.MaxOutputBytes,
		Stats:             &s.stats,
		OnPanic:           s.reportPanic,
		Logger:            o.Logger,
		LogLimiter:        o.LogLimiter,
	})
	s.active = cmp.Or(o.Forward, o.Messages)
	s.retries = forward.NewRetries(s.ctx, s.active)
	s.links = forward.NewPool(forward.PoolOptions{
		From: s.active, Retries: s.retries,
		LocalOutcome: s.forwardedOutcome, MaxReplyBytes: o.MaxOutputBytes, Limited: agent != nil,
	})
	s.relay = forward.NewRelay(s.ctx, forward.RelayOptions{
		From: o.Messages, To: &s.messages, Committed: o.Backend.Committed,
		LocalUnsent: func(ctx context.Context, after wal.LSN) ([]pubsub.Topic, error) {
			return s.findUnsent(ctx, after, time.Time{})
		},
		Wait: o.ForwardWait, Logger: o.Logger,
		MaxMessage: o.Memory.Total() / 8, // a message is copied several times
		Agent:      agent != nil, Pool: s.links,
		Tracks: func() bool { return agent.remote.Report().Tracks }, Invalidate: s.invalidateRelayed,
	})
	s.mu.listeners = make(map[net.Listener]bool)
	s.mu.sessions = make(map[int64]*Session)
	s.mu.served = make(map[forward.LinkID]*Session)
	s.mu.cuts = make(map[int64]func())
	return s, nil
}

// setQuotas charges to b what the server holds apart from its sessions. nil returns the charges.
func (s *Server) setQuotas(b *membudget.Budget) {
	s.tracking.SetBudget(b)
	s.messages.SetBudget(b)
}

// scriptLog logs a message that a script passed to redis.log.
func (s *Server) scriptLog(level int, line string) {
	levels := [...]slog.Level{slog.LevelDebug, slog.LevelDebug, slog.LevelInfo, slog.LevelWarn}
	s.opts.Logger.Log(s.ctx, levels[min(max(level, 0), len(levels)-1)], "script log message", "text", commands.TruncateArg([]byte(line)))
}

// Serve accepts connections from l until Shutdown or Close, and then returns ErrClosed. Any other
// error comes from l. Serve always closes l. If auth is true and a password is set, clients must
// authenticate first.
func (s *Server) Serve(l net.Listener, auth bool) error { return s.serve(l, auth, false) }

// ServeAsActive is like [Server.Serve], but the clients of l can use this node as the active in
// every role. While it is a standby, their commands are forwarded, and so are INFO and ROLE.
func (s *Server) ServeAsActive(l net.Listener, auth bool) error { return s.serve(l, auth, true) }

func (s *Server) serve(l net.Listener, auth, asActive bool) error {
	defer l.Close()
	s.mu.Lock()
	if s.mu.closed {
		s.mu.Unlock()
		return backend.ErrClosed
	}
	s.mu.listeners[l] = asActive
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.mu.listeners, l)
	}()
	for {
		nc, err := l.Accept()
		if err == nil {
			s.startSession(nc, auth, asActive)
			continue
		}
		s.mu.Lock()
		closed := s.mu.closed
		s.mu.Unlock()
		if closed {
			return backend.ErrClosed
		}
		if !temporary(err) {
			return err
		}
		s.opts.Logger.Warn("accept failed, trying again", "addr", l.Addr().String(), "error", err)
		select {
		case <-time.After(acceptRetry):
		case <-s.ctx.Done():
		}
	}
}

// acceptRetry is the delay after a temporary accept error, such as running out of file descriptors.
const acceptRetry = 50 * time.Millisecond

func temporary(err error) bool {
	var t interface{ Temporary() bool }
	return errors.As(err, &t) && t.Temporary()
}

// startSession creates a session for nc and serves it, or refuses the connection.
func (s *Server) startSession(nc net.Conn, auth, asActive bool) {
	s.stats.Connections.Add(1)
	addr, laddr := formatConnAddr(nc.RemoteAddr(), nc.LocalAddr()), formatConnAddr(nc.LocalAddr(), nil)
	id := s.lastID.Add(1)
	if asActive {
		id += s.sharedIDBase
	}
	session := newSession(s, id, addr, laddr, auth)
	client := &session.info
	client.Unix = nc.RemoteAddr().Network() == "unix"
	client.SetSocket(nc)
	session.audit.origin.Addr = addr
	if client.Unix {
		session.audit.socket = nc
	}
	client.TrackingInfo = session.tracker.describe
	switch {
	case s.active == nil:
	case asActive:
		session.fwd.mode = forwardAsActive
		s.watchIsolation()
	case client.Unix && s.opts.Forward != nil:
		session.fwd.mode = forwardAlways
	case s.opts.Cluster != nil:
		session.fwd.mode = forwardOrRedirect
	}
	c := s.conns.NewConn(nc, session, client, &session.end)
	session.presence, session.pushes.open, session.hijack, session.submission.onResult = c.Presence(), c.Pusher, c.Hijack, c.ResultArrived
	session.keep = c.Keep
	if err := s.admitConn(nc, session, c.ForceClose); err != nil {
		session.end.Record(ending.SocketClosed)
		s.refuseConn(nc, err)
		return
	}
	release := func() {
		session.end.Record(ending.SocketClosed)
		s.limiters.forConn(nc).Release(nc)
	}
	if !s.register(session, c.ForceClose) {
		_ = nc.Close()
		release()
		return
	}
	session.memory.chargeConnection(nc)
	session.order.expectSubscribe()
	c.Start(func() {
		s.opts.Logger.Debug("connection closed", "client", id, "reason", session.end.Reason())
		release()
		s.unregister(session)
	})
}

// formatConnAddr formats one end of a connection. The client end of a unix socket has no name, so
// the server's address is used for it.
func formatConnAddr(a, or net.Addr) string {
	if or != nil && a.Network() == "unix" {
		a = or
	}
	if a.Network() == "unix" {
		return a.String() + ":0"
	}
	return a.String()
}

// register adds a session, whose connection cut closes by force. It returns false if the server is
// closed, or for a link during [Server.DrainLinks].
func (s *Server) register(session *Session, cut func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed || session.peer != "" && session.peer == s.mu.leaving {
		return false
	}
	s.mu.sessions[session.info.ID], s.mu.cuts[session.info.ID] = session, cut
	if session.relayed {
		s.mu.served[session.served.Identity.ID] = session
		session.memory.chargeConnection(nil)
	}
	s.wg.Add(1)
	return true
}

func (s *Server) unregister(session *Session) {
	defer s.wg.Done()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.mu.sessions, session.info.ID)
	delete(s.mu.cuts, session.info.ID)
	if session.relayed {
		delete(s.mu.served, session.served.Identity.ID)
	}
}

// reportPanic reports a panic that ends the session of a client.
func (s *Server) reportPanic(client int64, v any) {
	s.stats.Panics.Add(1)
	s.opts.Logger.Error("session panicked", "client", client, "panic", fmt.Sprint(v), "stack", string(debug.Stack()))
	if f := s.opts.OnPanic; f != nil {
		f(v)
	}
}

// DisconnectClients closes the existing connections after their current batch and returns their
// number. A node calls it when it stops being the active, because many clients look for the new
// active only after their connection breaks. Connections that forward their commands stay open,
// and so do the streams of agents, and their relays, which may lack the last messages.
func (s *Server) DisconnectClients(reason string) int {
	n := 0
	for _, session := range s.sessions() {
		stays := session.fwd.enabled() || session.carriesLinks.Load() || session.agent.relays()
		if !stays && session.end.Record(ending.Drained) {
			n++
		}
	}
	s.opts.Logger.Info("clients disconnected", "clients", n, "reason", reason)
	return n
}

// ForwardWait returns [Options.ForwardWait], with its default.
func (s *Server) ForwardWait() time.Duration { return s.opts.ForwardWait }

// closeListeners stops accepting connections.
func (s *Server) closeListeners() {
	s.links.Close()
	s.shared.Scripts.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.closed = true
	for l := range s.mu.listeners {
		_ = l.Close() // Serve returns and closes it again
	}
}

// Shutdown stops accepting connections and lets each session finish its current batch and send the
// replies. If ctx is done first, it closes the remaining connections.
func (s *Server) Shutdown(ctx context.Context) error {
	s.closeListeners()
	s.conns.BeginDrain()
	for _, session := range s.sessions() {
		session.end.Record(ending.Drained)
	}
	done := make(chan struct{})
	go func() {
		s.wg.Wait()
		close(done)
	}()
	select {
	case <-done:
		s.stop()
		s.relay.WaitStopped()
		s.contact.done.Wait()
		s.conns.Stop()
		s.setQuotas(nil)
		return nil
	case <-ctx.Done():
		err := s.Close()
		<-done
		return errors.Join(ctx.Err(), err)
	}
}

// Close closes all listeners and connections and waits for the sessions. It does not wait for the
// Backend: pending writes are answered as unknown (R13), and each connection has closeGrace to send
// that reply.
func (s *Server) Close() error {
	s.closeListeners()
	for _, session := range s.sessions() {
		session.end.Record(ending.Drained)
	}
	s.stop()
	done := make(chan struct{})
	go func() {
		s.wg.Wait()
		close(done)
	}()
	grace := time.NewTimer(s.grace)
	defer grace.Stop()
	select {
	case <-done:
	case <-grace.C:
	}
	s.mu.Lock()
	cuts := slices.Collect(maps.Values(s.mu.cuts))
	s.mu.Unlock()
	for _, cut := range cuts {
		go cut() // may block; the resulting I/O error ends the session
	}
	<-done
	s.relay.WaitStopped()
	s.contact.done.Wait()
	s.conns.Stop()
	s.setQuotas(nil)
	return nil
}

const closeGrace = 200 * time.Millisecond

// session returns the session with the given ID, or nil if there is none.
func (s *Server) session(id int64) *Session {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.sessions[id]
}
