package server

import (
	"errors"

	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/ending"
	"repld/internal/redis/forward"
	"repld/internal/redis/resp"
)

// This file replaces the replies of a submission that was refused, or whose outcome is unknown.

// handleFailure rewrites the replies of an unsuccessful submission. It returns false if the batch
// should be forwarded or held instead.
func (sub *submission) handleFailure(err error) bool {
	s := sub.s
	var refusal *resp.Error // escapes to the heap, so it is kept out of settle
	switch {
	case err == backend.ErrLockBusy:
		s.long.mustLeave = true
		return false
	case err == backend.ErrFrozen && !sub.evaluated:
		s.router.route.frozen = true
		return false
	case errors.As(err, &refusal) && s.fwd.retainRefused(refusal):
		return false
	case errors.As(err, &refusal):
		s.refused = refusal
		sub.rewriteRefused(refusal)
		if refusal == s.writeBlock {
			s.end.Record(ending.Refused)
		}
		sub.closeIfWritesRepeat()
	case !sub.evaluated: // nothing ran, so nothing is unknown
		sub.rewriteRefused(resp.Errorf("ERR", "%v", err))
	case s.relayed && !s.batch.wroteRecord() && !s.batch.mayBlockOnKey():
		// What it has read may never be committed, but it has done nothing, and can be sent again.
		s.refused = backend.UnconfirmedError(sub.epoch)
		s.published.clear()
	case sub.closesIfUnknown():
		s.srv.stats.Unknown.Add(1)
		s.out.Truncate(sub.base)
		s.end.Record(ending.Unanswered)
	default:
		s.lastWrite = forward.LastWritePos{Epoch: sub.epoch, LSN: sub.result.LSN}
		s.srv.stats.Unknown.Add(1)
		s.srv.opts.Logger.Warn("write outcome unknown", "client", s.info.ID, "error", err)
		sub.rewriteUnknown()
	}
	return true
}

// closesIfUnknown reports whether an unknown outcome ends the connection without a reply: for a
// blocking command (see [blocker.finish]), and for a standby, which asks the next active for the
// outcome or repeats what had no effect. The messages of such a batch are dropped, which only a
// failover may hide from the client (R25).
func (sub *submission) closesIfUnknown() bool {
	s := sub.s
	hidesLoss := len(s.published.unsent()) > 0 && s.srv.opts.Backend.Active()
	return s.batch.mayBlockOnKey() || (s.relayed && !hidesLoss)
}

// rewriteRefused replaces the replies of a batch that wrote nothing to the log. Writes get
// the refusal, and reads run again on committed state. Replies that concern only the connection are
// kept.
func (sub *submission) rewriteRefused(refusal *resp.Error) {
	s := sub.s
	refusal = s.clientRefusal(refusal)
	s.mode, s.refusal = modeRefused, refusal
	sub.rewriteReplies(func(e *batchEntry) {
		if e.cmd.Has(commands.Read) && !e.mayBlock || s.readOnlyVariant(e) != nil {
			// Bypass process, which would queue the command if the batch later began a transaction.
			s.call.Cmd, s.call.Args = e.cmd, e.args
			s.execute(e)
			s.call.Counts.Discard() // its first execution has counted
			return
		}
		s.out.Error(refusal.Error())
	})
	s.refusal = nil
}

// Replies for an unknown outcome (R13). They must not begin with a code that clients retry
// automatically. This matters most for the first reply, because some clients retry a whole pipeline
// if its first reply is retryable.
const (
	unknownWrite = "UNKNOWN the outcome of this write is unknown: it may or may not have been applied"
	unknownRead  = "UNKNOWN this command was evaluated together with a write whose outcome is unknown"
)

// rewriteUnknown replaces the replies of a batch whose outcome is unknown (R13).
func (sub *submission) rewriteUnknown() {
	s := sub.s
	if s.relayed {
		s.served.ForgetRecords()
	}
	if k := s.tracker.subscriber; k != nil {
		s.srv.tracking.ForgetWriter(k)
	}
	sub.rewriteReplies(func(e *batchEntry) { s.out.Error(unknownReply(e.effects)) })
}

// unknownReply returns the error for a command of such a batch that did or did not have effects.
func unknownReply(effects bool) string {
	if effects {
		return unknownWrite
	}
	return unknownRead
}

// rewriteReplies regenerates the replies of the batch. It calls again for each executed command
// whose reply is no longer valid, and then executes the commands that have not run.
func (sub *submission) rewriteReplies(again func(*batchEntry)) {
	s := sub.s
	s.published.clear() // do not announce uncommitted writes
	replies := append([]byte(nil), s.out.Bytes()[sub.base:]...)
	s.out.Truncate(sub.base)
	evaluated, db := s.batch.next, sub.db
	if !sub.evaluated {
		evaluated = 0
	}
	s.clock.read()
	for i := range s.batch.entries[:evaluated] {
		e := &s.batch.entries[i]
		from := s.out.Len()
		s.call.DB = db
		if e.local { // a SELECT inside an unsuccessful transaction has no effect
			db = e.db
		}
		switch {
		case e.quiet:
		case e.local:
			s.out.Raw(replies[e.from-sub.base : e.to-sub.base])
		default:
			e.scriptError = false
			again(e)
			if e.changesConn {
				s.end.Record(ending.StateUnknown)
			}
		}
		e.from, e.to = from, s.out.Len()
		s.blockWrites(e)
	}
	s.call.DB = db
	for s.batch.seek(evaluated); s.mayRunNext(); {
		s.runCommand(s.batch.advance())
		if s.out.Len()-sub.base > replyBytes {
			s.batch.deferRest()
		}
	}
}
