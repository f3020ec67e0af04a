package server

import (
	"log/slog"
	"strings"
	"time"

	"repld/internal/base/writelimit"
	"repld/internal/redis/commands"
)

// RefusedWrites returns the tally of the writes that a limit has refused or undone on this node.
func (s *Server) RefusedWrites() *writelimit.Tally { return &s.refusedWrites }

// isWrite reports whether a refusal of cmd, which may be nil, prevents a write. It must be called
// before an EXEC ends its transaction.
func (s *Session) isWrite(cmd *commands.Command) bool {
	return s.tx.writes || (cmd != nil && cmd.Has(commands.Write))
}

// reportRefusedWrite tells the operator if a limit has caused err, the result of a write (R33). cmd
// is nil if the name was not received. Arguments are never reported, because they may be secret.
func (s *Session) reportRefusedWrite(cmd *commands.Command, err error) {
	cause := writelimit.Find(err)
	if cause == nil {
		return
	}
	name := "unknown"
	if cmd != nil {
		name = strings.ToUpper(cmd.Full)
	}
	if cause.Inner != "" {
		name = strings.ToUpper(cause.Inner) + " in " + name
	}
	limit := cause.Limit
	s.srv.refusedWrites.Add(limit, name, time.Now())
	s.srv.opts.LogLimiter.Log(limit.String(), "write refused by a limit",
		slog.String("command", name), slog.String("limit", limit.String()),
		slog.String("remedy", limit.Remedy()), slog.String("from", s.identity.host()),
		slog.String("error", err.Error()))
}

// reportRefusedRequest is like reportRefusedWrite for the request that is being received, unless
// that is known to be no write.
func (s *Session) reportRefusedRequest(err error) {
	cmd := s.srv.shared.Table.ByName[strings.ToLower(s.input.buffer.PartialName())]
	if s.identity.authed && (cmd == nil || len(cmd.Subs) > 0 || s.isWrite(cmd)) {
		s.reportRefusedWrite(cmd, err)
	}
}
