package server

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"repld/internal/kv/layout"
	"repld/internal/redis/acl"
	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/ending"
	"repld/internal/redis/forward"
	"repld/internal/redis/resp"
	"repld/wal"
)

// This file makes a server that of an agent: a standby without data, whose clients all have the
// rights of one login at the active.

// Remote is the group as an agent reaches it. Its methods are safe for concurrent use.
type Remote interface {
	forward.Forwarder
	// Report returns the last report of the active, which is zero before the first.
	Report() *forward.Report
	// Obstacle returns why no active can be reached now, or nil.
	Obstacle() error
}

// AgentLogin is a user and a password that an agent accepts from its clients.
type AgentLogin struct {
	User     string
	Password Secret
}

// agentUser is the one user that the clients of an agent become. The active checks the rights.
const agentUser = "agent"

// agentServer is what only the server of an agent has.
type agentServer struct {
	remote Remote
	names  atomic.Pointer[[]string] // of the logins
	// numbersAll is set once an active has taken a command for a write that is none in this
	// release.
	numbersAll atomic.Bool
	refusals   atomic.Uint64 // see [Session.noteErrorOnAgent]
}

// NewAgent returns a server that forwards all commands with data. Call [Server.SetAgentLogins], and
// then [Server.ServeAsActive].
func NewAgent(o Options, r Remote) (*Server, error) {
	o.Backend, o.Forward, o.Messages = agentBackend{remote: r}, r, r
	o.MaxBatch = forward.MaxAgentQuery // one query must reach the end of any request
	o.SlowlogThreshold = -1            // it would measure round trips; SLOWLOG runs on the active
	o.StateVersion = func() int { return layout.PositionVersion6 }
	o.Modules = func() layout.ModuleSet { return r.Report().Modules }
	o.ACL = new(acl.List) // so that nobody logs in before there are passwords
	a := &agentServer{remote: r}
	a.names.Store(new([]string))
	s, err := newServer(o, a)
	if err != nil {
		return nil, err
	}
	s.watchIsolation() // now, so that the first client's PING knows of an outage
	return s, nil
}

// SetAgentLogins sets what AUTH accepts, with or without the user's name. It closes the connections
// that have given any other password.
func (s *Server) SetAgentLogins(logins []AgentLogin) error {
	rules := "user " + agentUser + " on ~* &* +@all"
	names := []string{"default"}
	for _, l := range logins {
		rules += fmt.Sprintf(" #%x", sha256.Sum256([]byte(l.Password)))
		names = append(names, l.User)
	}
	list, err := acl.Parse(s.shared.Table, rules)
	if err != nil {
		return err
	}
	s.agent.names.Store(&names)
	s.SetACL(list)
	return nil
}

// HasAgentLogin reports whether a client is logged in with the password of l.
func (s *Server) HasAgentLogin(l AgentLogin) bool {
	return s.CountLogins([]string{agentUser})[agentUser][fmt.Sprintf("%x", sha256.Sum256([]byte(l.Password)))] > 0
}

// localUser returns the user as which a client logs in who gives name. a may be nil.
func (a *agentServer) localUser(name []byte) []byte {
	switch {
	case a == nil:
		return name
	case slices.Contains(*a.names.Load(), string(name)):
		return []byte(agentUser)
	}
	return []byte{}
}

// CloseUnusedLinks closes the links to the active that were not used since its last call.
func (s *Server) CloseUnusedLinks() { s.links.Trim() }

// redisVersion returns what HELLO shows.
func (s *Server) redisVersion() string {
	if s.agent != nil && s.agent.remote.Report().RedisVersion != "" {
		return s.agent.remote.Report().RedisVersion
	}
	return s.opts.RedisVersion
}

// unsentError is the reply to a command that no active has got. end is that of its connection.
func (a *agentServer) unsentError(end ending.Reason) *resp.Error {
	switch {
	case end.Has(ending.Drained): // an agent has no role that it could lose
		return resp.Errorf("MASTERDOWN", "The agent is stopping, so nothing was done: try again on a new connection.")
	case !end.Allows(ending.Forward):
		return resp.Errorf("MASTERDOWN", "The agent is closing this connection, so nothing was done: try again on a new one.")
	}
	why := a.remote.Obstacle()
	if why == nil {
		why = errors.New("it has not answered in time")
	}
	return noActiveError(why)
}

func noActiveError(why error) *resp.Error {
	text := commands.SingleLine("The agent reaches no active, so nothing was done: " + why.Error())
	return &resp.Error{Code: "MASTERDOWN", Message: text}
}

// maxRightsWait is how long a subscription waits to hear whether it is allowed.
const maxRightsWait = time.Second

// askIfSubscriptionAllowed fails a subscription that the active would refuse an agent's login.
// Without an answer it is made, as on a standby. If the active refuses its report later, the
// subscribers are disconnected.
func (c *call) askIfSubscriptionAllowed() error {
	s := c.s
	if a := s.srv.agent; a == nil || a.remote.Report().SubscribesFreely {
		return nil
	}
	s.order.holdUntilReported()
	ctx, cancel := context.WithTimeout(s.end.Context(), maxRightsWait)
	defer cancel()
	args := make([]string, len(c.Args))
	for i, arg := range c.Args {
		args[i] = string(arg)
	}
	_, err := s.srv.callActive(ctx, args...)
	reply, refused := errors.AsType[*resp.Error](err)
	if !refused {
		return nil
	}
	if !strings.HasPrefix(reply.Message, "NOPERM") { // the group is closed
		s.dismissSubscriber(rejection{rejectError, reply.Message})
	}
	return c.Fail(reply.Message)
}

// agentBackend is a standby that never has data.
type agentBackend struct {
	loadingBackend
	remote Remote
}

func (b agentBackend) Status() backend.Status {
	r := b.remote.Report()
	return backend.Status{
		Cluster: r.Cluster, Group: r.Group, Node: "agent", Role: backend.RoleStandby,
		Epoch: r.Epoch, Active: r.Node, Local: b.loadingBackend,
	}
}

func (b agentBackend) Contact() backend.Contact {
	reached := b.remote.Obstacle() == nil
	return backend.Contact{Active: reached, Log: reached}
}

func (b agentBackend) Committed() wal.LSN { return b.remote.Report().Committed }
func (agentBackend) Active() bool         { return false }

func (agentBackend) View(time.Time) (backend.View, error) { return nil, backend.MasterDownError() }

func (agentBackend) Submit(_ context.Context, _ func(backend.Sequence) error, done func(wal.LSN, error)) {
	done(0, backend.MasterDownError())
}
