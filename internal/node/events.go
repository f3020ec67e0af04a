package node

import (
	"fmt"
	"log/slog"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/group/alarms"
	"repld/internal/operate/events"
)

// openEventJournal opens the node's event journal. Later journal errors raise an alarm but never
// stop the node.
func (n *Node) openEventJournal() (err error) {
	dir := n.o.FS.PathJoin(n.o.Dir, datadir.Events)
	if err := durable.MakeDir(n.o.FS, dir); err != nil {
		return err
	}
	n.events, err = events.Open(events.Options{FS: n.o.FS, Dir: dir, Logger: n.logger, OnWriteError: n.updateJournalAlarm})
	if err == nil {
		n.logLimiter, n.alarms = newLogLimiter(n.logger, n.events), alarms.New(n.events)
	}
	return err
}

const alarmJournal = "event-journal"

func (n *Node) updateJournalAlarm(err error) {
	if err == nil {
		n.alarms.Clear(alarmJournal)
		return
	}
	n.alarms.Raise(alarmJournal, fmt.Sprintf("the event journal cannot be written: %v", err))
}

// recordStop records why the node is stopping.
func (n *Node) recordStop() {
	n.logLimiter.Close()
	select {
	case <-n.failed:
		n.events.Record(events.Stop, "node stopping after a failure", slog.Any("error", n.failure))
	default:
		n.events.Record(events.Stop, "node stopping on request")
	}
}
