package node

import (
	"log/slog"
	"strings"

	"repld/internal/base/connlimit"
	"repld/internal/group/alarms"
	"repld/internal/operate/events"
	"repld/internal/redis/server"
)

// newLogLimiter returns the rate limiter that reports rejected connections to the log and the event
// journal.
func newLogLimiter(logger *slog.Logger, journal *events.Log) *connlimit.LogLimiter {
	return connlimit.NewLogLimiter(logger, func(msg string, attrs ...slog.Attr) { journal.Record(events.Refused, msg, attrs...) })
}

// LogLimiter returns the node's log limiter, for listeners that the node does not own.
func (m *member) LogLimiter() *connlimit.LogLimiter { return m.logLimiter }

// alarmOnUnsafeSettings raises the alarm for settings that allow unauthenticated access.
func alarmOnUnsafeSettings(a *alarms.Registry, dangers []string) {
	if len(dangers) > 0 {
		a.Raise("unsafe-settings", strings.Join(dangers, "; "))
	}
}

// SetPasswords applies reloaded passwords to the client and Sentinel ports.
func (n *Node) SetPasswords(client, sentinel server.Secret) (closed int) {
	n.sentinel.SetPassword(sentinel)
	return n.server.SetPassword(client)
}

// SetPasswords applies a reloaded password to the Sentinel port. A witness has no client port.
func (w *Witness) SetPasswords(_, sentinel server.Secret) (closed int) {
	w.sentinel.SetPassword(sentinel)
	return 0
}
