package server

import (
	"time"

	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/conn"
)

// readConfirmation makes a session's reads wait until other nodes have confirmed that this node is
// still the active (R14). The reads run afterwards, so no reply is ever taken back. The session
// waits as it does for a submission: on an event loop, it needs no goroutine.
//
// A confirmation covers all input that had arrived when it was requested.
type readConfirmation struct {
	s      *Session
	state  confirmationState
	at     time.Time // when it was granted
	err    error     // in confirmationFailed
	result bool      // written by doneFn before it signals the session
	doneFn func(confirmed bool)
}

type confirmationState uint8

const (
	confirmationNone    confirmationState = iota
	confirmationWaiting                   // the Backend will signal the session
	confirmationGranted                   // the batch may read
	confirmationUsed                      // so may later ones, for confirmationReuse
	confirmationFailed                    // the reads of the batch get err
)

// confirmationReuse limits how long later batches of a pipeline use a confirmation. Keys expire
// without a record, so a much later read could miss one whose TTL a new active has extended.
const confirmationReuse = 5 * time.Millisecond

func (c *readConfirmation) init(s *Session) {
	c.s = s
	c.doneFn = func(confirmed bool) {
		c.result = confirmed
		s.submission.signal()
	}
}

func (c *readConfirmation) waiting() bool { return c.state == confirmationWaiting }

// missing reports whether a read would have to wait for a confirmation first.
func (c *readConfirmation) missing() bool {
	if c.state == confirmationUsed && time.Since(c.at) > confirmationReuse {
		c.state = confirmationNone
	}
	return c.state == confirmationNone && c.s.srv.opts.Backend.NeedsConfirmation()
}

// mustRequest reports whether the batch is one of reads that have to wait for a confirmation.
func (c *readConfirmation) mustRequest() bool {
	s := c.s
	if !c.missing() || s.batch.needsSequencer || s.batch.blocking || s.router.route.gate != nil {
		return false
	}
	queued := s.tx.open
	for i := s.batch.next; i < len(s.batch.entries); i++ {
		switch cmd := s.batch.entries[i].cmd; {
		case cmd == nil:
		case cmd.Has(commands.Read) && !queued, cmd.Name == "exec":
			return true
		case cmd.Has(commands.Control):
			queued = queued && cmd.Name != "discard" && cmd.Name != "reset"
		}
	}
	return false
}

// request asks the Backend for a confirmation.
func (c *readConfirmation) request() conn.State {
	c.state = confirmationWaiting
	c.s.srv.opts.Backend.Confirm(c.doneFn)
	return conn.Waiting
}

// settle takes the result of request.
func (c *readConfirmation) settle() {
	b := c.s.srv.opts.Backend
	switch {
	case c.result:
		c.state = confirmationGranted
		c.at = time.Now()
	case b.Active():
		c.state = confirmationFailed
		c.err = backend.UnconfirmedError(b.Status().Epoch)
	default:
		c.state = confirmationNone // the next Step treats the batch as one on a standby
	}
}

// admit is called before a view is opened. It waits for a confirmation if none was requested, as
// for a command that runs alone.
func (c *readConfirmation) admit() error {
	switch c.state {
	case confirmationGranted:
		c.state = confirmationUsed
	case confirmationFailed:
		return c.err
	case confirmationNone:
		if !c.s.srv.opts.Backend.NeedsConfirmation() {
			return nil
		}
		if c.err = backend.AwaitConfirmation(c.s.srv.opts.Backend); c.err != nil {
			c.state = confirmationFailed
			return c.err
		}
		c.state = confirmationUsed
		c.at = time.Now()
	default:
	}
	return nil
}

// inputArrived discards the confirmation, which says nothing about later requests.
func (c *readConfirmation) inputArrived() { c.state = confirmationNone }

// endBatch lets the next batch ask again after a failure.
func (c *readConfirmation) endBatch() {
	switch c.state {
	case confirmationGranted:
		c.state = confirmationUsed
	case confirmationFailed:
		c.state = confirmationNone
	default:
	}
}
