package server

import (
	"bytes"
	"log/slog"
	"slices"

	"repld/internal/redis/resp"
)

// This file shows an operator what an agent refuses. Programs often ignore such a reply, or take it
// for a cache miss.

// refusalPrefixes begin the error replies that only an operator can resolve, whether the agent or
// the active has made them. None of them quotes a key or a value.
var refusalPrefixes = []string{
	"NOPERM ", "NOAUTH ", "WRONGPASS ", "MASTERDOWN ", "OOM ", "TRYAGAIN ", "ERR an agent ",
	// A client sees no other sign that the active has refused a queued command.
	"EXECABORT ",
	"ERR 'config|set' is not allowed", // from a node of release 0.9.0
}

// noteErrorOnAgent counts the error reply to e if it is a refusal, and logs that once a minute for
// each command and kind.
func (s *Session) noteErrorOnAgent(e *batchEntry, reply []byte) {
	if s.srv.agent == nil || e.cmd == nil || e.scriptError {
		return
	}
	text, _, _ := bytes.Cut(bytes.TrimPrefix(reply, []byte("-")), []byte("\r\n"))
	kind := slices.IndexFunc(refusalPrefixes, func(p string) bool { return bytes.HasPrefix(text, []byte(p)) })
	if kind < 0 {
		return
	}
	s.srv.agent.refusals.Add(1)
	s.srv.opts.LogLimiter.Log(refusalPrefixes[kind]+e.cmd.Full, "command refused",
		slog.String("command", e.cmd.Full), slog.Int64("client", s.info.ID), slog.String("error", string(text)))
}

// AgentRefusals returns how many commands and connections the server of an agent has refused.
func (s *Server) AgentRefusals() uint64 { return s.agent.refusals.Load() + s.stats.Rejected.Load() }

// outageOfAgent returns the reply to PING if this is an agent that has reached no active for
// Options.ForwardWait, and otherwise nil. Health checks then fail, but not during a failover.
func (s *Server) outageOfAgent() *resp.Error {
	if s.agent == nil || !s.contact.noActive.Load() {
		return nil
	}
	if why := s.agent.remote.Obstacle(); why != nil {
		return noActiveError(why)
	}
	return nil
}
