package server

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/redis/acl"
	"repld/internal/redis/ending"
	"repld/internal/redis/forward"
)

// UserGroup is the group that stores replicated users. It passes them to
// [Server.SetReplicatedUsers]. Package users describes the protocol.
type UserGroup interface {
	// Leased reports whether the users last passed are known to be current. It does not block, and
	// has the lease obtained or kept for the near future.
	Leased() bool
	// AwaitLease waits until Leased is true, and returns false if ctx ends first.
	AwaitLease(ctx context.Context) bool
	// Change is [acl.Host.ChangeUsers] for the given client. author is its user if that is
	// replicated, and otherwise nil. After an attempt that found no active, it calls awaitRetry,
	// and gives up if that returns false.
	Change(ctx context.Context, client string, author *acl.User, names, rules []string, awaitRetry func() bool) (changed int, err error)
}

// userLists holds the users of a server. Each list is immutable, and nil if there is none.
type userLists struct {
	changing   sync.Mutex
	file       atomic.Pointer[acl.List]
	replicated atomic.Pointer[acl.List]             // also those that this node does not admit
	admitted   atomic.Pointer[acl.List]             // those who can log in here
	overrides  atomic.Pointer[acl.Overrides]        // nil for none
	granted    atomic.Pointer[map[string]time.Time] // see grantedAt
}

func (u *userLists) currentOverrides() acl.Overrides {
	if o := u.overrides.Load(); o != nil {
		return *o
	}
	return acl.Overrides{}
}

// isFromFile reports whether the ACL file decides who logs in under a name.
func (u *userLists) isFromFile(name string) bool {
	return u.currentOverrides().InForce(u.file.Load(), name)
}

// grantedAt returns when a user has got its present rights, or zero if it has always had them.
func (u *userLists) grantedAt(name string) time.Time {
	if granted := u.granted.Load(); granted != nil {
		return (*granted)[name]
	}
	return time.Time{}
}

// admit replaces the users who can log in. The caller holds u.changing.
func (u *userLists) admit(next *acl.List) {
	granted := map[string]time.Time{}
	if next != nil {
		for name, user := range next.Users {
			granted[name] = time.Now()
			if before := u.admitted.Load().Get(name); before != nil && (&acl.Login{User: before}).HasRightsOf(user) {
				granted[name] = u.grantedAt(name)
			}
		}
	}
	u.granted.Store(&granted)
	u.admitted.Store(next)
}

// ParseACL reads an ACL file.
func ParseACL(text string) (*acl.List, error) { return acl.Parse(allCommands(), text) }

// SetACL applies a reloaded ACL file; the server must already have one. Connections whose login is
// no longer valid (see [acl.Login.ValidIn]) execute nothing more, and are closed. It returns
// their number.
func (s *Server) SetACL(next *acl.List) (closed int) {
	if s.opts.ReplicatedUsers {
		// A replicated user may take the place of one that the file no longer has. If the lease
		// does not come, the connections of that user are closed.
		ctx, cancel := context.WithTimeout(s.ctx, shortLeaseWait)
		s.opts.Users.AwaitLease(ctx)
		cancel()
	}
	return s.changeUsers(func() { s.users.file.Store(next) })
}

// SetReplicatedUsers is like [Server.SetACL] for the replicated users, given as rules by name.
func (s *Server) SetReplicatedUsers(stored map[string]string) (closed int) {
	return s.changeUsers(func() {
		list, err := acl.ParseReplicated(s.shared.Table, stored, s.users.replicated.Load())
		if err != nil {
			s.opts.Logger.Error("replicated users are disabled on this node: their rules are invalid", "error", err)
		}
		s.users.replicated.Store(list)
	})
}

// SetOverrides is like [Server.SetACL] for the sorted names whose lines in that file do not count.
func (s *Server) SetOverrides(names []string) {
	s.changeUsers(func() { s.users.overrides.Store(&acl.Overrides{Names: names}) })
}

// AwaitOverrides admits only the operator from the ACL file, until [Server.SetOverrides].
func (s *Server) AwaitOverrides() {
	s.changeUsers(func() { s.users.overrides.Store(&acl.Overrides{Unknown: true}) })
}

// changeUsers calls store, which replaces one list, and closes the connections that this affects.
func (s *Server) changeUsers(store func()) (closed int) {
	u := &s.users
	u.changing.Lock()
	defer u.changing.Unlock()
	hadDefault := u.file.Load().Get("default") != nil
	store()
	admitted := u.file.Load()
	if s.opts.ReplicatedUsers {
		admitted = acl.Merge(admitted, u.replicated.Load(), u.currentOverrides())
	}
	u.admit(admitted)
	defaultChanged := hadDefault != (admitted.Get("default") != nil)
	for _, session := range s.sessions() {
		l, valid := session.identity.currentLogin()
		if (!valid || l == nil && defaultChanged) && session.end.Record(ending.LoginInvalid) {
			closed++
		}
	}
	return closed
}

// disconnectGrace is how long a connection whose login has become invalid may take to send its
// last replies.
const disconnectGrace = 500 * time.Millisecond

// AwaitDisconnected waits until the connections whose replicated login is no longer valid have
// ended, and cuts them after disconnectGrace. It leaves out those that wait for a change of users
// themselves: they send that reply and execute nothing more.
func (s *Server) AwaitDisconnected(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, disconnectGrace)
	defer cancel()
	closing := s.sessions()
	for waits := true; waits && len(closing) > 0; {
		closing = slices.DeleteFunc(closing, func(x *Session) bool {
			return !x.identity.revoked() || x.identity.changesUsers.Load() || s.session(x.info.ID) == nil
		})
		waits = len(closing) == 0 || forward.AwaitRetry(ctx, nil)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range closing {
		if cut := s.mu.cuts[x.info.ID]; cut != nil {
			go cut() // may block; the resulting I/O error ends the session
		}
	}
}

// EditUser is [acl.Edit] with the commands of this server.
func (s *Server) EditUser(name, stored string, rules []string) (string, error) {
	return acl.Edit(s.shared.Table, name, stored, rules)
}

// FileUsers returns the users of the ACL file by name, each as the rules of a replicated user. It
// leaves out those that are known to be overridden.
func (s *Server) FileUsers() map[string]string {
	inForce, _ := s.FileLines()
	return inForce
}

// FileLines returns the result of [Server.FileUsers], and the users that it leaves out.
func (s *Server) FileLines() (inForce, overridden map[string]string) {
	inForce, overridden = map[string]string{}, map[string]string{}
	known := acl.Overrides{Names: s.users.currentOverrides().Names}
	if file := s.users.file.Load(); file != nil {
		for name, u := range file.Users {
			if known.InForce(file, name) {
				inForce[name] = u.StoredRules()
			} else {
				overridden[name] = u.StoredRules()
			}
		}
	}
	return inForce, overridden
}

// CountLogins returns how many clients are logged in as one of the named users, by user and by the
// hash of their password.
func (s *Server) CountLogins(names []string) map[string]map[string]int {
	counts := map[string]map[string]int{}
	for _, session := range s.sessions() {
		l := session.identity.login.Load()
		if l == nil || session.relayed || !session.end.Allows(ending.Start) || !slices.Contains(names, l.User.Name) {
			continue
		}
		if counts[l.User.Name] == nil {
			counts[l.User.Name] = map[string]int{}
		}
		counts[l.User.Name][hex.EncodeToString(l.Password[:])]++
	}
	return counts
}

// UserFingerprints returns a hash of the passwords and permissions of default and of each user of
// the ACL file. It has only 16 bits, too few to confirm a guessed password.
func (s *Server) UserFingerprints() map[string]string {
	users := s.FileUsers()
	if _, ok := users["default"]; !ok {
		users["default"] = string(*s.secret.Load())
	}
	for name, definition := range users {
		sum := sha256.Sum256([]byte(name + " " + definition))
		users[name] = hex.EncodeToString(sum[:2])
	}
	return users
}

// CheckCommandRules is [acl.CheckCommandRules] with the commands of this server.
func (s *Server) CheckCommandRules(rules []string) error {
	return acl.CheckCommandRules(s.shared.Table, rules)
}

// DeniedSince is [acl.Log.DeniedSince].
func (s *Server) DeniedSince(t time.Time) []string { return s.aclLog.DeniedSince(t) }
