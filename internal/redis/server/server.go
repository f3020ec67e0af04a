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

	"repld/internal/base/admit"
	"repld/internal/redis/acl"
	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/control"
	"repld/internal/redis/feed"
	"repld/internal/redis/info"
	"repld/internal/redis/keyspace"
	"repld/internal/redis/link"
	"repld/internal/redis/params"
	"repld/internal/redis/pubsub"
	"repld/internal/redis/replica"
	"repld/internal/redis/tracking"
	"repld/wal"
)

// Server accepts connections and runs a session on each.
type Server struct {
	opts    Options
	home    commands.Home
	config  *params.Table
	started time.Time
	grace   time.Duration // of Close

	// Owned by their own locks or atomics.
	stats       info.Counters
	slowlog     info.Slowlog
	large       largeKeys
	acl         atomic.Pointer[acl.List] // nil: there are no named users
	links       *link.Pool
	rights      acl.RightsCache                // of the users of forwarded commands
	epochStart  atomic.Pointer[wal.EpochStart] // of the latest applied epoch
	contact     contactWatch
	secret      atomic.Pointer[Secret]
	doors       doors
	guesses     admit.Guesses
	maxClients  atomic.Int64
	idleTimeout atomic.Int64 // ns
	lastID      atomic.Int64

	stop context.CancelFunc // ends what sessions wait for
	ctx  context.Context
	wg   sync.WaitGroup // sessions

	messages pubsub.Hub
	relay    *link.Relay
	events   keyspace.Events
	tracking tracking.Table
	monitors monitors
	replicas replica.Hub
	census   keyspace.Census
	paused   control.Pause
	feed     *feed.Feed        // nil: the Backend has no log to tell
	xread    *commands.Command // by which clients read it, too
	follow   commands.Command  // takes its place then

	loops      []*loop // made for the first connection that can be in one
	loopsBegin sync.Once
	loopsEnd   chan struct{}
	loopsDone  sync.WaitGroup // their goroutines

	mu struct {
		sync.Mutex
		closed    bool
		listeners map[net.Listener]struct{}
		sessions  map[int64]*Session
		served    map[link.ID]*Session // those that have a servedLink
		cuts      map[int64]func()     // each closes a connection under whoever uses it
	}
}

// New makes a server that serves o.Backend. Call Serve for each listener.
func New(o Options) (*Server, error) {
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}
	s := &Server{opts: o, started: time.Now(), grace: closeGrace}
	s.home.Table, s.home.MaxString = allCommands(), o.Limits.MaxBulk
	s.watchKeys()
	s.trackKeys()
	s.tellChanges()
	s.replicas.Source, _ = o.Backend.(replica.Source)
	s.replicas.Logger = o.Logger
	s.census.Count = s.countExpiring
	s.home.Scripts = &commands.Scripts{Limit: o.ScriptLimit, Log: s.scriptLog}
	s.config = params.New(s.ownParams(), s.setting)
	s.setBusyAfter(busyAfter)
	if err := s.config.Begin("notify-keyspace-events", o.Events); err != nil {
		return nil, err
	}
	s.large.seed = maphash.MakeSeed()
	s.acl.Store(o.ACL)
	s.slowlog.Threshold.Store(int64(o.SlowlogThreshold))
	s.slowlog.SetLimit(o.SlowlogEntries)
	s.secret.Store(&s.opts.Password)
	s.openDoors()
	s.maxClients.Store(int64(o.MaxClients))
	s.idleTimeout.Store(int64(o.IdleTimeout))
	s.ctx, s.stop = context.WithCancel(context.Background())
	s.links = link.NewPool(o.Forward)
	s.relay = link.NewRelay(s.ctx, o.Messages, &s.messages, o.Limits, o.Logger)
	s.mu.listeners = make(map[net.Listener]struct{})
	s.mu.sessions = make(map[int64]*Session)
	s.mu.served = make(map[link.ID]*Session)
	s.mu.cuts = make(map[int64]func())
	s.loopsEnd = make(chan struct{})
	return s, nil
}

// scriptLog takes what scripts say with redis.log.
func (s *Server) scriptLog(level int, line string) {
	levels := [...]slog.Level{slog.LevelDebug, slog.LevelDebug, slog.LevelInfo, slog.LevelWarn}
	s.opts.Logger.Log(s.ctx, levels[min(max(level, 0), len(levels)-1)], "script log message", "text", commands.Short([]byte(line)))
}

// Serve accepts connections from l until Shutdown or Close, then returns ErrClosed; another error is l's. It closes l in
// any case. With auth, clients of l must give the password first, if one is set.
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
			s.start(conn, auth)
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

// acceptRetry is the pause after running out of file descriptors, say.
const acceptRetry = 50 * time.Millisecond

func temporary(err error) bool {
	var t interface{ Temporary() bool }
	return errors.As(err, &t) && t.Temporary()
}

// start gives conn a session and a loop or a goroutine, or refuses it.
func (s *Server) start(conn net.Conn, auth bool) {
	s.stats.Connections.Add(1)
	session := newSession(s, s.lastID.Add(1), address(conn.RemoteAddr(), conn.LocalAddr()), address(conn.LocalAddr(), nil), auth)
	session.info.Unix = conn.RemoteAddr().Network() == "unix"
	kicked, kick := context.WithCancel(s.ctx)
	session.info.Kicked, session.info.Blocked, session.info.Tracks = kicked, session.blocked, session.listening.tracks.describe
	d := newDriver(s, session, conn)
	looped := s.intoLoop(d)
	session.info.Wake = func() {
		kick()
		_ = conn.SetReadDeadline(longAgo) // an error means that it is closed: awake too
		if looped {
			d.loop.post(d)
		}
	}
	session.info.Nudge = func() {
		if looped {
			d.loop.post(d)
		} else {
			_ = conn.SetReadDeadline(longAgo) // an error means that it is closed
		}
	}
	d.left = func() {
		kick()
		s.forget(session)
		s.doors.of(conn).Leave(conn)
		s.wg.Done()
	}
	if err := s.enter(s.ctx, d); err != nil {
		kick()
		s.refuse(conn, err)
		return
	}
	s.mu.Lock()
	if s.mu.closed {
		s.mu.Unlock()
		kick()
		_ = conn.Close()
		s.doors.of(conn).Leave(conn)
		return
	}
	s.mu.sessions[session.info.ID] = session
	s.mu.cuts[session.info.ID] = d.cut
	s.wg.Add(1)
	s.mu.Unlock()
	if looped {
		d.loop.add(d)
		return
	}
	go d.run(s.ctx)
}

// longAgo is a deadline that wakes whoever reads.
var longAgo = time.Unix(1, 0)

// address names one end of a connection; the client's end of a unix socket, which has no name, by the server's.
func address(a, or net.Addr) string {
	if or != nil && a.Network() == "unix" {
		a = or
	}
	if a.Network() == "unix" {
		return a.String() + ":0"
	}
	return a.String()
}

func (s *Server) forget(session *Session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.mu.sessions, session.info.ID)
	delete(s.mu.cuts, session.info.ID)
	if session.served != nil {
		delete(s.mu.served, session.served.ID)
	}
}

// DisconnectClients closes the connections that are there now, after their running batch, and returns how many. A node does
// that when it is no longer the active, because many clients ask who is only after their connection broke. Connections whose
// commands are forwarded to the active stay.
func (s *Server) DisconnectClients(reason string) int {
	n := 0
	for _, session := range s.sessions() {
		if !session.forwards() && session.info.Close() {
			n++
		}
	}
	s.opts.Logger.Info("clients disconnected", "clients", n, "reason", reason)
	return n
}

// closeListeners makes the server accept nothing more.
func (s *Server) closeListeners() {
	s.links.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.closed = true
	for l := range s.mu.listeners {
		_ = l.Close() // Serve returns and closes it again
	}
}

// Shutdown accepts nothing more, lets each session end its running batch and send the replies, and waits for them until
// ctx ends; then it closes what is left.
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
		s.relay.Ended()
		s.contact.done.Wait()
		s.stopLoops()
		return nil
	case <-ctx.Done():
		err := s.Close()
		<-done
		return errors.Join(ctx.Err(), err)
	}
}

// Close closes listeners and connections and waits for the sessions. It does not wait for results of the Backend: writes
// without one are answered as unknown (R13), for which each connection has closeGrace.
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
		go cut() // sessions end by the error; one may be held up
	}
	<-done
	s.relay.Ended()
	s.contact.done.Wait()
	s.stopLoops()
	return nil
}

const closeGrace = 200 * time.Millisecond
