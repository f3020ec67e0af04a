package main

// turn is the right of one group's command to print. [allGroups.sections] gives it to one group at
// a time. A command that has to wait for long yields it, so that the next group can start. A
// command that runs alone has a nil turn, and may always print.
type turn struct {
	yielded chan struct{} // closed by the command
	resumed chan struct{} // closed by [allGroups.sections]
}

func newTurn() *turn { return &turn{yielded: make(chan struct{}), resumed: make(chan struct{})} }

// yield has an effect only the first time. The command must call [turn.await] before it returns.
func (t *turn) yield() {
	if t != nil && !isClosed(t.yielded) {
		close(t.yielded)
	}
}

// resume returns the turn to a command that has yielded it.
func (t *turn) resume() { close(t.resumed) }

// isCurrent reports whether the command may print.
func (t *turn) isCurrent() bool { return t == nil || !isClosed(t.yielded) || isClosed(t.resumed) }

// await returns once the command may print.
func (t *turn) await() {
	if !t.isCurrent() {
		<-t.resumed
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
