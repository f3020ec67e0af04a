package node

import (
	"log/slog"
	"strings"

	"repld/internal/operate/events"
	"repld/internal/redis/server"
)

// recordCommand implements server.Options.OnAudited. The port and the process are no part of the
// series, because a test suite may use a new connection for each flush.
func (n *Node) recordCommand(c server.AuditedCommand) {
	msg := "command executed"
	if c.Forwarded {
		msg = "command forwarded to the active"
	}
	attrs := make([]slog.Attr, 0, 7)
	attrs = append(attrs, slog.String("command", strings.ReplaceAll(c.Command, "|", " ")))
	for _, a := range []slog.Attr{
		slog.String("target", c.Target), slog.String("user", c.User),
		slog.String("client", c.Addr), slog.String("standby", c.Standby),
	} {
		if a.Value.String() != "" {
			attrs = append(attrs, a)
		}
	}
	if c.Script {
		attrs = append(attrs, slog.Bool("script", true))
	}
	if c.Process != nil {
		attrs = append(attrs, slog.Int("uid", c.Process.UID), slog.Int("pid", c.Process.PID))
	}
	series := events.Series{
		Action: strings.Join([]string{msg, c.Command, c.User}, " "),
		Detail: strings.Join([]string{c.Target, c.Host, c.Standby}, " "),
	}
	n.events.RecordCommand(series, msg, attrs...)
}
