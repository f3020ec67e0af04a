package server

import (
	"errors"
	"slices"
	"strings"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
)

// With Options.StandbyLease, a standby tries a read-only batch on its own state before it forwards
// it (R32). Each command is confirmed after it has run. If that fails, it is restarted as in
// restart.go, and forwarded together with the commands after it.

// initStandbyLease finds the commands that may run under a lease. It makes the others fail there,
// because a script can call them.
func (s *Server) initStandbyLease() {
	if s.opts.StandbyLease == nil {
		return
	}
	s.leasable = map[*commands.Command]bool{}
	s.shared.Table.Each(func(cmd *commands.Command) {
		switch do := cmd.Do; {
		case dependsOnlyOnKeys(cmd):
			s.leasable[cmd] = true
		case do != nil && !cmd.Has(commands.Write|commands.NoScript):
			cmd.Do = func(c *commands.Call) error {
				if _, leased := c.View.(backend.LeasedView); leased && c.Script {
					return backend.ErrNeedsActive
				}
				return do(c)
			}
		}
	})
}

// dependsOnlyOnKeys reports whether cmd can be restarted, and gives the same reply on each node
// that has the same values of the keys that it looks up.
func dependsOnlyOnKeys(cmd *commands.Command) bool {
	switch name, _, _ := strings.Cut(cmd.Full, "|"); name {
	case "multi", "exec", "select", "ping", "echo":
		return true
	case "ttl", "pttl", "httl", "hpttl", "xpending", "xinfo": // they show the node's clock
		return false
	case "object", "memory", "hscan", "sscan", "zscan": // its storage, or its cursors
		return false
	}
	hasKeys := cmd.Keys.First > 0 || cmd.Has(commands.MovableKeys)
	return hasKeys && cmd.Has(commands.Read) && !cmd.Has(commands.Unbatched|commands.ActiveOnly)
}

// tryUnderLease reports whether to try here a batch that would be forwarded. If so, its reads use
// the lease.
func (s *Session) tryUnderLease() bool {
	leasable := s.srv.leasable
	if leasable == nil || s.batch.needsSequencer || s.router.route.gate != nil {
		return false
	}
	// Only the active knows watched keys.
	if s.tx.hasWatched() || s.fwd.links.Watching() {
		return false
	}
	for i := s.batch.next; i < len(s.batch.entries); i++ {
		e := &s.batch.entries[i]
		if e.needsActive || !leasable[e.cmd] {
			return false
		}
		if e.cmd.Name == "exec" &&
			slices.ContainsFunc(s.tx.queued, func(q queuedCommand) bool { return !leasable[q.cmd] }) {
			return false
		}
	}
	s.reads.underLease = true
	return true
}

// openLeased opens the view of a batch that runs under the lease.
func (r *committedReader) openLeased() (backend.View, error) {
	var ok bool
	if r.leased, ok = r.srv.opts.StandbyLease.View(); !ok {
		return nil, backend.ErrNeedsActive
	}
	return r.leased, nil
}

// confirmLeased returns the result of a command that has run under the lease. The user is checked
// again, because the process may have been paused across a revocation.
func (r *committedReader) confirmLeased(err error) error {
	if !r.leased.Confirm() || !sessionOf(r.call).identity.confirmed() {
		return backend.ErrNeedsActive
	}
	switch {
	case err == nil, errors.Is(err, commands.ErrReplied):
		r.srv.opts.StandbyLease.CountLocal()
	case !errors.Is(err, kv.ErrWouldBlock):
		return backend.ErrNeedsActive // a long script, or a failure of this copy
	}
	return err
}

// countForwardedRead counts e if it is a read or a read-only transaction.
func (f *forwarder) countForwardedRead(e *batchEntry) {
	lease := f.s.srv.opts.StandbyLease
	if lease == nil {
		return
	}
	if e.cmd.Has(commands.Read) || (e.cmd.Name == "exec" && f.s.tx.reads && !f.s.tx.writes) {
		lease.CountForwarded()
	}
}

// ReportsMisses reports whether reads on the active publish keymiss events.
func (s *Server) ReportsMisses() bool { return s.events.ReportsMisses() }
