package server

import (
	"context"
	"errors"
	"slices"

	"repld/internal/redis/commands"
	"repld/internal/redis/ending"
	"repld/internal/redis/forward"
)

// This file implements a standby's recovery from a lost answer to a forwarded request (R13, R21).

var errNoSavedReply = errors.New("the active has no saved reply")

// savesReplies reports whether the active should save the replies of the commands up to end. Job
// queues are built from pushes, blocking pops, scripts and transactions, and do not retry after an
// unknown outcome. Requests with only other writes avoid the cost.
func (f *forwarder) savesReplies(end int) bool {
	has := func(match func(*batchEntry) bool) bool { return f.s.batch.find(end, match) < end }
	return (has(isPush) || has(f.needsSavedReply)) && !has(isUnrecorded)
}

// needsSavedReply reports whether e is kept out of a request that cannot save its reply. A push is
// not, because a pipeline that announces each element would then take one commit for each.
func (f *forwarder) needsSavedReply(e *batchEntry) bool {
	if e.cmd.Name == "exec" {
		return f.s.tx.writes
	}
	return e.cmd.Has(commands.Write) && (e.mayBlock || e.cmd.Group == "scripting")
}

// isPush reports whether e can add a job to a queue. A worker that moves a job has its only copy.
func isPush(e *batchEntry) bool {
	switch e.cmd.Name {
	case "lpush", "rpush", "zadd", "xadd":
		return true
	}
	return false
}

// isUnrecorded reports whether e has an effect but no record, so no query can tell if it has run.
func isUnrecorded(e *batchEntry) bool { return e.cmd.Has(commands.NoRetry) }

// hasEffects reports whether e may write, publish or change anything else on the active.
func (f *forwarder) hasEffects(e *batchEntry) bool {
	const effects = commands.Write | commands.NoRetry
	if e.cmd.Name == "exec" {
		return f.s.tx.writes || slices.ContainsFunc(f.s.tx.queued, func(q queuedCommand) bool {
			return q.cmd.Has(effects) || (!restartable(q.cmd) && !concernsConnection(q.cmd))
		})
	}
	return e.cmd.Has(effects)
}

// anyEffects reports whether a command from s.batch.next to end has effects.
func (f *forwarder) anyEffects(end int) bool { return f.s.batch.find(end, f.hasEffects) < end }

// recoverAnswer is called when the commands from first to end were sent on l, and those from
// s.batch.next on got no reply. It answers all commands that must not run again. Any remaining
// commands had no effect.
func (f *forwarder) recoverAnswer(ctx context.Context, l *forward.Link, first, end int, cause error) {
	s := f.s
	if !f.anyEffects(end) {
		return
	}
	// The reply to a transaction is that of its last command. It is alone in its request.
	index := s.batch.next - first + f.wireCommandCount(&s.batch.entries[first]) - 1
	if q := l.LastRequestQuery(index, end-s.batch.next); q.Number != 0 {
		ctx, cancel := context.WithTimeout(ctx, s.srv.opts.ForwardWait)
		defer cancel()
		o, err := f.links.AwaitOutcome(ctx, q)
		if err == nil {
			f.writeSavedReplies(o)
			return
		}
		cause = errors.Join(cause, err)
	}
	f.links.GiveUp(l)
	f.answerUnknown(end, cause)
}

// writeSavedReplies answers the commands that an outcome has replies for.
func (f *forwarder) writeSavedReplies(o forward.Outcome) {
	f.written = 0
	for rest := o.Replies; len(rest) > 0; {
		unknown := slices.IndexFunc(rest, func(reply []byte) bool { return len(reply) > 0 })
		if unknown == 0 {
			f.s.lastWrite = o.Last
			f.relayReply(rest[0])
			rest = rest[1:]
			continue
		}
		if unknown < 0 {
			unknown = len(rest)
		}
		f.answerUnknown(f.s.batch.next+unknown, errNoSavedReply)
		rest = rest[unknown:]
	}
	if len(o.Replies) > 0 {
		f.awaitOwnInvalidations(o.Last.LSN)
	}
}

// answerUnknown answers the commands up to end, whose outcome cannot be determined (R13). For a
// blocking command it closes the connection instead; see [blocker.finish].
func (f *forwarder) answerUnknown(end int, why error) {
	s := f.s
	s.lastWrite = forward.LastWritePos{LSN: unknownLSN}
	s.srv.stats.Unknown.Add(1)
	s.srv.opts.Logger.Warn("forwarded write outcome unknown", "client", s.info.ID, "error", why)
	if s.batch.mayBlockOnKey() {
		s.batch.seek(end)
		s.end.Record(ending.Unanswered)
		return
	}
	if _, selects := s.tx.selectedDB(); selects || s.tx.local > 0 {
		s.end.Record(ending.StateUnknown)
	}
	f.failCommands(end, unknownWrite, unknownRead)
}
