package server

import (
	"context"
	"net"
	"time"

	"repld/internal/redis/acl"
	"repld/internal/redis/commands"
	"repld/internal/redis/conn"
	"repld/internal/redis/ending"
	"repld/internal/redis/resp"
)

// A node uses replicated users only under a lease from the active. This file has the checks that
// keep a session from executing, forwarding or sending anything for such a user without it.

// errNoUserLease is retryable. WRONGPASS would make clients give up.
var errNoUserLease = resp.Errorf("MASTERDOWN",
	"This node cannot confirm the replicated users, because it reaches no active. Nothing was done: try again on a new connection.")

// errUserChanged refuses a batch whose user has changed since the session checked it.
var errUserChanged = resp.Errorf("MASTERDOWN",
	"The user of this connection has changed. Nothing was done: try again on a new connection.")

// shortLeaseWait limits a wait for the lease whose caller can do without it or is called again.
const shortLeaseWait = time.Second

// currentLogin returns the login, nil for none, and whether it is valid with the users that this
// node has now. A valid login follows its user from the file to the replicated users and back.
// It is safe to call from any goroutine.
func (id *identity) currentLogin() (l *acl.Login, valid bool) {
	if l = id.login.Load(); l == nil {
		return nil, true
	}
	list := id.users.Load()
	u := list.Get(l.User.Name)
	if u == l.User {
		return l, true
	}
	if !l.ValidIn(list) {
		return l, false
	}
	if u.Replicated == l.User.Replicated && l.HasRightsOf(u) {
		return l, true
	}
	next := acl.NewLogin(u, l.Password)
	id.login.CompareAndSwap(l, next)
	return next, true
}

// revoked reports whether the session is logged in as a replicated user, and no longer may be.
func (id *identity) revoked() bool {
	l, valid := id.currentLogin()
	return !valid && l.User.Replicated
}

// confirmed reports whether the session may act for its user now. The lease is read before the
// users, because the users arrive before the lease that confirms them.
func (id *identity) confirmed() bool {
	if l, _ := id.currentLogin(); l == nil || !l.User.Replicated {
		return true
	}
	return id.srv.opts.Users.Leased() && !id.revoked()
}

// awaitConfirmed is like confirmed, but waits for the lease for up to Options.ForwardWait, unless
// the connection is closed.
func (id *identity) awaitConfirmed() bool {
	if id.confirmed() {
		return true
	}
	ctx, cancel := context.WithTimeout(id.end.Context(), id.srv.opts.ForwardWait)
	defer cancel()
	return id.srv.opts.Users.AwaitLease(ctx) && !id.revoked()
}

// mayBeReplicated reports whether a login with this name depends on the replicated users.
func (s *Server) mayBeReplicated(name []byte) bool {
	return s.opts.ReplicatedUsers && string(name) != "default" && !s.users.isFromFile(string(name))
}

// mustAwaitLease reports whether the rest of the batch needs a lease that the node lacks. It ends
// the connection if its login is revoked. The active checks the user of a forwarded request
// in [linkHandler.loadUser] instead.
func (s *Session) mustAwaitLease() bool {
	if !s.srv.opts.ReplicatedUsers || s.relayed {
		return false
	}
	confirmed := s.identity.confirmed()
	if !confirmed && s.identity.revoked() {
		s.end.Record(ending.LoginInvalid)
		return false
	}
	const special = commands.NoAuth | commands.Admin
	for i := s.batch.next; i < len(s.batch.entries); i++ {
		switch e := &s.batch.entries[i]; {
		case confirmed && (e.cmd == nil || e.cmd.Flags&special == 0):
		case !confirmed && (e.cmd == nil || !e.cmd.Has(commands.NoAuth)):
			return true
		case s.consultsReplicatedUsers(e) && !s.srv.opts.Users.Leased():
			return true
		}
	}
	return false
}

// consultsReplicatedUsers reports whether e logs in as a possibly replicated user, or shows users.
func (s *Session) consultsReplicatedUsers(e *batchEntry) bool {
	switch e.cmd.Name {
	case "auth":
		return len(e.args) == 3 && s.srv.mayBeReplicated(e.args[1])
	case "hello":
		for i := 2; i+2 < len(e.args); i++ {
			if commands.EqualFold(e.args[i], "auth") && s.srv.mayBeReplicated(e.args[i+1]) {
				return true
			}
		}
	}
	return s.identity.authed && acl.ReadsUsers(e.cmd)
}

// awaitLeaseOrRefuse waits for the lease, and reports whether the batch may go on. If not, the rest
// of the batch is refused and the connection closed, so that no later command runs without the
// login or the MULTI before it (R17).
func (s *Session) awaitLeaseOrRefuse(ctx context.Context) bool {
	if s.srv.awaitLease(ctx, &s.end, s.presence) {
		return true
	}
	silent := s.batch.mayBlockOnKey() && s.presence.Left() // see [blocker.finish]
	s.end.Record(ending.LoginInvalid)
	s.mode, s.miss = modeView, nil
	s.clock.read()
	text := s.clientRefusal(errNoUserLease).Error()
	for s.batch.unfinished() && !silent {
		s.fwd.answer(s.batch.advance(), func() { s.out.Error(text) })
	}
	return false
}

// awaitLease reports whether the lease comes within Options.ForwardWait and before ctx ends, for a
// client whose commands may then run.
//
// An idle node lets its lease lapse, so a short wait is normal, and a client that sends a write and
// hangs up sits it out. A longer wait, or one in which the roles change, is a wait for an active.
// A client that leaves during that may send its commands again elsewhere (R25).
func (s *Server) awaitLease(ctx context.Context, end *ending.State, presence *conn.Presence) bool {
	ctx, cancel := context.WithTimeout(ctx, s.opts.ForwardWait)
	defer cancel()
	defer context.AfterFunc(end.Context(), cancel)()
	var rolesChanged <-chan struct{}
	if s.active != nil {
		rolesChanged = s.active.Changed()
	}
	short, cancelShort := context.WithTimeout(ctx, shortLeaseWait)
	defer cancelShort()
	presence.Watch()
	if s.opts.Users.AwaitLease(short) && !isClosed(rolesChanged) {
		return true
	}
	go func() {
		select {
		case <-end.Gone():
			cancel()
		case <-ctx.Done():
		}
	}()
	return s.opts.Users.AwaitLease(ctx) && !presence.Left()
}

// leasedConn is a connection that sends data only while its user is confirmed.
type leasedConn struct {
	net.Conn
	identity *identity
}

// Write implements [net.Conn].
func (c leasedConn) Write(b []byte) (int, error) {
	if !c.identity.awaitConfirmed() {
		return 0, errNoUserLease
	}
	return c.Conn.Write(b)
}

// ChangeUsers implements [acl.Host].
func (h commandHost) ChangeUsers(names, rules []string) (changed int, err error) {
	s := h.s
	if !s.srv.opts.ReplicatedUsers {
		return 0, resp.Errorf("ERR", "clients cannot change ACL users: set client.replicated_users, or edit client.acl_file and run replctl reload")
	}
	for _, name := range names {
		if s.srv.users.isFromFile(name) {
			return 0, resp.Errorf("ERR", "user %s is defined in client.acl_file, which clients cannot change", name)
		}
	}
	var author *acl.User
	if l, _ := s.identity.currentLogin(); l != nil && l.User.Replicated {
		list := s.srv.users.admitted.Load()
		if !l.ValidIn(list) {
			return 0, errUserChanged
		}
		author = list.Get(l.User.Name)
	}
	s.identity.changesUsers.Store(true)
	defer func() { s.identity.changesUsers.Store(s.identity.revoked()) }()
	waiting, cancel := context.WithTimeout(s.srv.ctx, s.srv.opts.ForwardWait)
	defer cancel()
	retry := s.srv.retries.NewWaiter()
	defer retry.Done()
	awaitRetry := func() bool { return retry.Wait(waiting, causeUserChange{}, nil) }
	return s.srv.opts.Users.Change(s.srv.ctx, "client "+s.info.Addr+" as user "+s.identity.name(), author, names, rules, awaitRetry)
}
