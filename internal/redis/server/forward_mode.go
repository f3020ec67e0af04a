package server

import (
	"repld/internal/redis/commands"
	"repld/internal/redis/resp"
)

// forwardMode is what a session does with the commands that need the active while this node is a
// standby. The listener decides it.
type forwardMode uint8

const (
	// forwardNever refuses them.
	forwardNever forwardMode = iota
	// forwardOrRedirect redirects those that have a slot; see routing.go.
	forwardOrRedirect
	// forwardAlways forwards them.
	forwardAlways
	// forwardAsActive forwards them, and also describes the node as the active.
	forwardAsActive
)

// mayForward reports whether the session forwards its commands while this node is a standby. Such a
// connection can stay open when roles change.
func (s *Session) mayForward() bool { return s.forwardMode != forwardNever }

// onStandby reports whether the session now forwards the commands that need the active. In cluster
// mode the role is part of the route, so that no command is forwarded or executed by the rules of
// the other role.
func (s *Session) onStandby() bool {
	if s.srv.opts.Cluster != nil {
		return s.route.standby
	}
	return s.mayForward() && !s.srv.active.Active()
}

// needsActive reports whether only the active can execute cmd for this session.
func (s *Session) needsActive(cmd *commands.Command) bool {
	switch {
	case cmd == nil:
		return false
	case cmd.Has(usesData | commands.ActiveOnly), cmd.IsWait():
		return true
	}
	switch cmd.Full {
	case "exec":
		return true
	case "script|kill", "function|kill":
		return !s.srv.shared.Scripts.Running()
	case "info", "role":
		return s.forwardMode == forwardAsActive
	}
	return false
}

// mustForward reports whether the batch in progress has to be executed by another node.
func (s *Session) mustForward() bool {
	if !s.onStandby() || s.readsOnStandby() {
		return false
	}
	return s.findInBatch(len(s.batch), func(e *batchEntry) bool { return s.needsActive(e.cmd) }) < len(s.batch)
}

// canReadLocally opens the view for a read-only batch that could be forwarded. It returns false if
// that fails because this node has just stopped being the active.
func (s *Session) canReadLocally() bool {
	if !s.mayForward() || !s.batchHas(commands.Read) || s.OpenView(false) == nil || s.srv.active.Active() {
		return true
	}
	s.viewErr = nil
	return false
}

// retainForForwarding reports whether a refused batch should be forwarded instead. None of its
// commands may have been executed here.
func (s *Session) retainForForwarding(refusal *resp.Error) bool {
	if !s.mayForward() || s.evaluated || refusal.Code != "READONLY" || s.srv.active.Active() {
		return false
	}
	s.call.InvalidateStatus()
	return true
}
