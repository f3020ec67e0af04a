package node

import (
	"log/slog"
	"strings"

	"repld/internal/base/admit"
	"repld/internal/group/alarms"
	"repld/internal/operate/events"
	"repld/internal/redis/server"
)

// newNotes makes what says in log and journal who was not let in.
func newNotes(logger *slog.Logger, journal *events.Log) *admit.Notes {
	return admit.NewNotes(logger, func(msg string, attrs ...slog.Attr) { journal.Record(events.Refused, msg, attrs...) })
}

// Notes are for the listeners that are not the node's own.
func (n *Node) Notes() *admit.Notes { return n.notes }

// Notes are for the listeners that are not the node's own.
func (w *Witness) Notes() *admit.Notes { return w.notes }

// tellDangers raises the alarm for settings that let strangers in.
func tellDangers(a *alarms.Board, dangers []string) {
	if len(dangers) > 0 {
		a.Raise("unsafe-settings", strings.Join(dangers, "; "))
	}
}

// SetPasswords puts the passwords of the client and the Sentinel port that were read again in force.
func (n *Node) SetPasswords(client, sentinel server.Secret) (closed int) {
	n.sentinel.SetPassword(sentinel)
	return n.server.SetPassword(client)
}

// SetPasswords puts the password of the Sentinel port that was read again in force: a witness serves no clients.
func (w *Witness) SetPasswords(_, sentinel server.Secret) (closed int) {
	w.sentinel.SetPassword(sentinel)
	return 0
}
