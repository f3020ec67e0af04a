package server

import "time"

// The run time of a script is not known in advance. A script first runs on the event loop with a
// short time budget, because it blocks every other connection there. If it exceeds the budget, its
// effects are discarded and it is restarted on its own goroutine with the full script timeout.
// Short scripts thus cost nothing extra, and an endless script can be killed.

const loopScriptBudget = 10 * time.Millisecond

// scriptBudget returns how long a script may run now; 0 means the script timeout.
func (s *Session) scriptBudget() time.Duration {
	if s.reads.underLease {
		return loopScriptBudget // a longer script runs on the active, where any client can kill it
	}
	if s.inLoop && s.mode != modeRefused { // modeRefused executes commands out of order
		return loopScriptBudget
	}
	return 0
}

// defaultBusyAfterMillis is how long a script may block writes before further writes are refused.
// CONFIG SET can change it.
const defaultBusyAfterMillis = 5000

func (s *Server) setBusyAfter(ms int64) {
	s.shared.Scripts.BusyAfter.Store(ms * int64(time.Millisecond))
}
