package server

import (
	"slices"

	"repld/internal/redis/commands"
	"repld/internal/redis/forward"
)

// This file handles commands that cannot be forwarded between versions during a rolling upgrade.

const (
	errOldActive       = "ERR the active runs an older version that supports only database 0. Nothing was done"
	errUncheckedScript = "NOPERM the active runs an older version, which does not apply this user's " +
		"ACL rules to a forwarded script. Make an upgraded node the active: replctl switchover"
)

// unsupportedByActive returns the error for a command that the active at l would execute wrongly,
// or "".
func (f *forwarder) unsupportedByActive(l *forward.Link, e *batchEntry) string {
	s := f.s
	if l.Version >= forward.VersionOutcomes {
		return ""
	}
	_, selects := s.tx.selectedDB()
	switch {
	case l.Version < forward.VersionEpochs && (s.call.DB != 0 || selects):
		return errOldActive
	case s.identity.user.ScriptsRestricted() && s.runsScript(e.cmd, e.args):
		return errUncheckedScript
	}
	return ""
}

// runsScript reports whether a command, or one inside it, runs a script or a function.
func (s *Session) runsScript(cmd *commands.Command, args [][]byte) bool {
	cmd, _ = s.srv.shared.Table.Unwrap(cmd, args)
	if cmd != nil && cmd.Name == "exec" {
		return slices.ContainsFunc(s.tx.queued, queuedCommand.runsScript)
	}
	return cmd != nil && cmd.RunsScript()
}

// RestrictsScripts reports whether the ACL file has a user whose scripts would escape its rules on
// the socket of an older standby, which does not tell the active who its client is.
func (s *Server) RestrictsScripts() bool {
	list := s.users.file.Load()
	return list != nil && slices.ContainsFunc(list.Names, func(name string) bool {
		return list.Users[name].On && list.Users[name].ScriptsRestricted()
	})
}
