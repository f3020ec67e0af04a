package server

import "repld/internal/redis/commands"

// minPreparedBytes is the size of the arguments from which it pays to prepare a command before the
// sequencer lock is taken.
const minPreparedBytes = 512

// prepareCommands calls [commands.Command.Prepare] for the large commands of the batch. It leaves
// out transactions, which copy their arguments.
func (s *Session) prepareCommands() {
	for i := s.batch.next; i < len(s.batch.entries) && !s.tx.open; i++ {
		switch e := &s.batch.entries[i]; {
		case e.cmd == nil:
		case e.cmd.Has(commands.Control):
			return
		case e.cmd.Prepare != nil && e.size >= minPreparedBytes && e.prepared == nil && s.accepts(e):
			e.prepared = e.cmd.Prepare(e.args)
		}
	}
}
