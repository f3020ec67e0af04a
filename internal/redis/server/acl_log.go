package server

import (
	"strings"
	"time"

	"repld/internal/redis/acl"
	"repld/internal/redis/commands"
)

// ACLLog implements acl.Host.
func (s *Session) ACLLog() (*acl.Log, *acl.User) { return &s.srv.aclLog, s.user }

// LogRefusal implements commands.Host.
func (s *Session) LogRefusal(cmd *commands.Command, args [][]byte) { s.logDenied(cmd, args, "lua") }

// logRejection adds a command to ACL LOG if its error reply is about permissions.
func (s *Session) logRejection(e *batchEntry, reply string) {
	if strings.HasPrefix(reply, "NOPERM ") {
		s.logDenied(e.cmd, e.args, aclContext(s.tx.open))
	}
}

func (s *Session) logDenied(cmd *commands.Command, args [][]byte, context string) {
	if d := s.user.Check(s.srv.shared.Table, cmd, args); d != nil {
		s.logACLEvent(acl.Event{Denial: *d, Context: context, User: s.user.Name})
	}
}

func (s *Session) logACLEvent(e acl.Event) {
	now := time.Now()
	s.srv.aclLog.Add(e, strings.TrimSpace(string(s.info.ListLine(now))), now)
}

func aclContext(inTransaction bool) string {
	if inTransaction {
		return "multi"
	}
	return "toplevel"
}
