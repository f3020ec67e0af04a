package server

import (
	"context"
	"errors"
	"hash/maphash"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/connlimit"
	"repld/internal/base/workers"
	"repld/internal/redis/acl"
	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/control"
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
	opts    Options
	shared  commands.Shared
	config  *params.Table
	started time.Time
	grace   time.Duration // how long Close waits for final replies

	// These fields have their own locks or are atomic.
	stats        info.Counters
	slowlog      info.Slowlog
	large        largeKeys
	acl          atomic.Pointer[acl.List] // nil: there are no named users
	links        *forward.Pool
	aclLog       acl.Log
	rights       acl.RightsCache                // of the users of forwarded commands
	epochStart   atomic.Pointer[wal.EpochStart] // of the latest applied epoch
	contact      isolationWatch
	secret       atomic.Pointer[Secret]
	limiters     connLimiters
	authThrottle connlimit.AuthThrottle
	maxClients   atomic.Int64
	idleTimeout  atomic.Int64 // ns
	lastID       atomic.Int64

	stop context.CancelFunc // cancels ctx, which ends all waits of sessions
	ctx  context.Context
	wg   sync.WaitGroup // sessions

	messages pubsub.Hub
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

	loops     []*eventLoop  // started for the first connection that can use one
	dedicated *workers.Pool // serves the connections that have left their loop
	cold      coldQueue
	loopsOnce sync.Once
	loopsEnd  chan struct{}
	loopsDone sync.WaitGroup // the goroutines of the loops

	mu struct {
		sync.Mutex
		closed    bool
		listeners map[net.Listener]struct{}
		sessions  map[int64]*Session
		served    map[forward.LinkID]*Session // sessions that have a servedLink
		cuts      map[int64]func()            // force-closes each connection, by session ID
	}
}

// New makes a server that serves o.Backend. Call Serve for each listener.
func New(o Options) (*Server, error) {
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}
	s := &Server{opts: o, started: time.Now(), grace: closeGrace}
	s.shared.Table, s.shared.MaxString = allCommands(), o.Limits.MaxBulk
	if o.Cluster != nil {
		s.shared.OwnsSlot = s.ownsSlot
	}
	s.initKeyspaceEvents()
	s.initTracking()
	s.initFeed()
	s.replicas.Source, _ = o.Backend.(psyncserver.Source)
	s.replicas.Logger = o.Logger
	s.ttlStats.Count = s.countExpiring
	s.shared.Scripts = &commands.Scripts{Limit: o.ScriptLimit, Log: s.scriptLog, RedisVersion: o.RedisVersion}
	s.shared.Redis70 = resp.VersionNumber(o.RedisVersion) < resp.VersionNumber("7.2.0")
	s.config = params.New(s.serverParams(), s.replicatedSetting)
	s.setBusyAfter(defaultBusyAfterMillis)
	if err := s.config.SetInitial("notify-keyspace-events", o.Events); err != nil {
		return nil, err
	}
	s.large.seed = maphash.MakeSeed()
	s.acl.Store(o.ACL)
	s.aclLog.SetMaxLen(acl.DefaultLogLen)
	s.slowlog.Threshold.Store(int64(o.SlowlogThreshold))
	s.slowlog.SetMaxLen(o.SlowlogEntries)
	s.secret.Store(&s.opts.Password)
	s.initLimiters()
	s.maxClients.Store(int64(o.MaxClients))
	s.idleTimeout.Store(int64(o.IdleTimeout))
	s.ctx, s.stop = context.WithCancel(context.Background())
	s.links = forward.NewPool(o.Forward)
	s.relay = forward.NewRelay(s.ctx, o.Messages, &s.messages, o.Limits, o.Logger)
	s.mu.listeners = make(map[net.Listener]struct{})
	s.mu.sessions = make(map[int64]*Session)
	s.mu.served = make(map[forward.LinkID]*Session)
	s.mu.cuts = make(map[int64]func())
	s.loopsEnd = make(chan struct{})
	return s, nil
}

// scriptLog logs a message that a script passed to redis.log.
func (s *Server) scriptLog(level int, line string) {
	levels := [...]slog.Level{slog.LevelDebug, slog.LevelDebug, slog.LevelInfo, slog.LevelWarn}
	s.opts.Logger.Log(s.ctx, levels[min(max(level, 0), len(levels)-1)], "script log message", "text", commands.TruncateArg([]byte(line)))
}

// Serve accepts connections from l until Shutdown or Close, and then returns ErrClosed. Any other
// error comes from l. Serve always closes l. If auth is true and a password is set, clients must
// authenticate first.
func (s *Server) Serve(l net.Listener, auth bool) error {
	defer l.Close()
	s.mu.Lock()
	if s.mu.closed {
		s.mu.Unlock()
		return backend.ErrClosed
	}
	s.mu.listeners[l] = struct{}{}
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.mu.listeners, l)
	}()
	for {
		conn, err := l.Accept()
		if err == nil {
			s.startSession(conn, auth)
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

// startSession creates a session for conn and serves it on an event loop or a goroutine, or refuses
// the connection.
func (s *Server) startSession(conn net.Conn, auth bool) {
	s.stats.Connections.Add(1)
	session := newSession(s, s.lastID.Add(1), formatConnAddr(conn.RemoteAddr(), conn.LocalAddr()), formatConnAddr(conn.LocalAddr(), nil), auth)
	session.info.Unix = conn.RemoteAddr().Network() == "unix"
	kicked, kick := context.WithCancel(s.ctx)
	session.info.CloseCtx, session.info.Blocked, session.info.TrackingInfo = kicked, session.blocked, session.pushes.trackingState.describe
	d := newDriver(s, session, conn)
	looped := s.assignLoop(d)
	session.info.Interrupt = func() {
		kick()
		// Fails only if already closed, which also wakes the reader.
		_ = conn.SetReadDeadline(expiredDeadline)
		if looped {
			d.loop.post(d)
		}
	}
	session.info.Notify = func() {
		if looped {
			d.loop.post(d)
		} else {
			_ = conn.SetReadDeadline(expiredDeadline) // fails only if already closed
		}
	}
	d.onClose = func() {
		kick()
		s.unregister(session)
		s.limiters.forConn(conn).Release(conn)
		s.wg.Done()
	}
	if err := s.admitConn(s.ctx, d); err != nil {
		kick()
		s.refuseConn(conn, err)
		return
	}
	s.mu.Lock()
	if s.mu.closed {
		s.mu.Unlock()
		kick()
		_ = conn.Close()
		s.limiters.forConn(conn).Release(conn)
		return
	}
	s.mu.sessions[session.info.ID] = session
	s.mu.cuts[session.info.ID] = d.forceClose
	s.wg.Add(1)
	s.mu.Unlock()
	if looped {
		d.loop.add(d)
		return
	}
	go d.run(s.ctx)
}

// expiredDeadline is a deadline in the past. Setting it interrupts a blocked read.
var expiredDeadline = time.Unix(1, 0)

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

func (s *Server) unregister(session *Session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.mu.sessions, session.info.ID)
	delete(s.mu.cuts, session.info.ID)
	if session.served != nil {
		delete(s.mu.served, session.served.ID)
	}
}

// DisconnectClients closes the existing connections after their current batch and returns their
// number. A node calls it when it stops being the active, because many clients look for the new
// active only after their connection breaks. Connections that forward their commands stay open.
func (s *Server) DisconnectClients(reason string) int {
	n := 0
	for _, session := range s.sessions() {
		if !session.mayForward() && session.info.Close() {
			n++
		}
	}
	s.opts.Logger.Info("clients disconnected", "clients", n, "reason", reason)
	return n
}

// closeListeners stops accepting connections.
func (s *Server) closeListeners() {
	s.links.Close()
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
	for _, session := range s.sessions() {
		session.info.Close()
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
		s.stopLoops()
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
		session.info.Close()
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
	s.stopLoops()
	return nil
}

const closeGrace = 200 * time.Millisecond
