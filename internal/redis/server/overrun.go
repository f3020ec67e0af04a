package server

import (
	"time"

	"repld/internal/redis/commands"
)

// Nobody knows beforehand how long a script runs. In a loop, where all other connections would wait for it, it gets patience. After that it is given up, which leaves nothing of it, and
// begun anew on a goroutine, where it has the time that scripts have. So a script that is over soon costs nothing more, and one that never ends can be killed.

const patience = 10 * time.Millisecond

// Patience implements commands.Host.
func (s *Session) Patience() time.Duration {
	if s.inLoop && s.mode != modeRefused { // then commands are executed out of their order
		return patience
	}
	return 0
}

// again has the command that is being executed executed once more, as the first of a batch that may take long.
func (s *Session) again() {
	e := &s.batch[s.next-1]
	e.long = true
	s.skipOne = e.quiet && !s.replyOff
	if e.cmd.Name == "exec" {
		s.tx.open = true
	}
	s.next--
	s.endBatch()
}

// endTransaction is how EXEC ends, which began in a database: the transaction is over, unless it is to be executed again.
func (s *Session) endTransaction(err error, db int) {
	if err == commands.ErrOverrun {
		s.call.DB = db
		return
	}
	s.tx.discard(s)
}

// busyAfter is how many milliseconds a script holds up writes before further ones are refused, unless CONFIG SET says otherwise.
const busyAfter = 5000

func (s *Server) setBusyAfter(ms int64) {
	s.home.Scripts.BusyAfter.Store(ms * int64(time.Millisecond))
}
