package server

import (
	"time"

	"repld/internal/redis/acl"
	"repld/internal/redis/commands"
)

// commandHost is what the handlers of commands see of their session.
type commandHost struct{ s *Session }

var (
	_ commands.Host = commandHost{}
	_ acl.Host      = commandHost{}
)

// sessionOf returns the session in which c runs.
func sessionOf(c *commands.Call) *Session { return c.Host.(commandHost).s }

func (h commandHost) OpenView(pin bool) error           { return h.s.reads.open(pin) }
func (h commandHost) Wait(r commands.BlockRequest) bool { return h.s.blocker.blockOnKeys(r) }
func (h commandHost) ScriptBudget() time.Duration       { return h.s.scriptBudget() }

func (h commandHost) StreamReply(l *commands.StreamedArray) bool { return h.s.beginStreamedReply(l) }

func (h commandHost) Refuses(cmd *commands.Command, args [][]byte) string {
	return h.s.identity.refuses(cmd, args)
}

func (h commandHost) LogRefusal(cmd *commands.Command, args [][]byte) {
	h.s.identity.logDenied(cmd, args, "lua")
}

func (h commandHost) UserName() string { return h.s.identity.name() }
func (h commandHost) Users() (*acl.List, bool) {
	return h.s.srv.users.admitted.Load(), h.s.srv.password() != ""
}
func (h commandHost) ACLLog() (*acl.Log, *acl.User) { return &h.s.srv.aclLog, h.s.identity.user }
