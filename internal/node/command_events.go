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
	attrs := make([]slog.Attr, 0, 7)
	attrs = append(attrs, slog.String("command", strings.ReplaceAll(c.Command, "|", " ")))
	for _, a := range []slog.Attr{
		slog.String("target", c.Target), slog.String("user", c.User),
		slog.String("client", c.Client.Addr), slog.String("standby", c.Standby),
	} {
		if a.Value.String() != "" {
			attrs = append(attrs, a)
		}
	}
	if c.Script {
		attrs = append(attrs, slog.Bool("script", true))
	}
	if c.Client.HasProcess {
		attrs = append(attrs,
			slog.Int64("uid", int64(c.Client.UID)), slog.Int64("pid", int64(c.Client.PID)))
	}
	host := c.Client.Addr[:max(0, strings.LastIndexByte(c.Client.Addr, ':'))]
	series := events.Series{
		Action: c.Command + " " + c.User,
		Detail: strings.Join([]string{c.Target, host, c.Standby}, " "),
	}
	n.events.RecordCommand(series, "command executed", attrs...)
}
