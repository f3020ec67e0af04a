package server

import (
	"context"
	"errors"
	"slices"

	"repld/internal/redis/commands"
	"repld/internal/redis/forward"
)

// This file implements a standby's recovery from a lost answer to a forwarded request (R13, R21).

var (
	errNoSavedReply = errors.New("the active has no saved reply")
	errNoQueries    = errors.New("the active runs an older version that does not support outcome queries")
)

// wantsSavedReply reports whether the active should save the replies of a request that contains e.
// Job queues are built from blocking pops, scripts and transactions, and treat an unknown outcome
// as a failed job. Requests with only other writes avoid the cost.
func (s *Session) wantsSavedReply(e *batchEntry) bool {
	if e.cmd.Name == "exec" {
		return s.tx.writes
	}
	return e.cmd.Has(commands.Write) && (e.mayBlock || e.cmd.Group == "scripting")
}

// hasEffects reports whether e may write or publish.
func (s *Session) hasEffects(e *batchEntry) bool {
	const effects = commands.Write | commands.NoRetry
	if e.cmd.Name == "exec" {
		return slices.ContainsFunc(s.tx.queued, func(q queuedCommand) bool { return q.cmd.Has(effects) })
	}
	return e.cmd.Has(effects)
}

// recoverAnswer is called when the commands from first to end were sent on l, and those from s.next
// on got no reply. It answers all commands that must not run again. Any remaining commands had no
// effect.
func (s *Session) recoverAnswer(ctx context.Context, l *forward.Link, first, end int, cause error) {
	if s.findInBatch(end, s.hasEffects) == end {
		return
	}
	// The reply to a transaction is that of its last command. It is alone in its request.
	index := s.next - first + s.wireCommandCount(&s.batch[first]) - 1
	if q := l.LastRequestQuery(index, end-s.next); q.Number != 0 {
		o, err := s.awaitOutcome(ctx, q)
		if err == nil {
			s.writeSavedReplies(o)
			return
		}
		cause = errors.Join(cause, err)
	}
	if l.Version >= forward.VersionOutcomes {
		s.fwd.unfenced = &l.Identity
	}
	s.answerRestUnknown(end, cause)
}

// awaitOutcome repeats a query until an active answers it, for at most Options.ForwardWait.
func (s *Session) awaitOutcome(ctx context.Context, q forward.OutcomeQuery) (forward.Outcome, error) {
	ctx, cancel := context.WithTimeout(ctx, s.srv.opts.ForwardWait)
	defer cancel()
	for {
		changed := s.srv.opts.Forward.Changed()
		o, err := s.queryOutcome(ctx, q)
		if err == nil || errors.Is(err, errNoQueries) || !awaitRetry(ctx, changed) {
			return o, err
		}
	}
}

// queryOutcome asks the active, which may be this node by now.
func (s *Session) queryOutcome(ctx context.Context, q forward.OutcomeQuery) (forward.Outcome, error) {
	if s.srv.opts.Forward.Active() {
		return s.srv.forwardedOutcome(ctx, q)
	}
	l, err := s.getLink(ctx)
	if err != nil {
		return forward.Outcome{}, err
	}
	if l.Version < forward.VersionOutcomes {
		s.releaseLink(l)
		return forward.Outcome{}, errNoQueries
	}
	o, err := l.QueryOutcome(ctx, q, s.srv.opts.MaxOutputBytes)
	if err != nil {
		s.closeFailedLink(l)
		return o, err
	}
	s.releaseLink(l)
	return o, nil
}

// writeSavedReplies answers the commands that an outcome has replies for.
func (s *Session) writeSavedReplies(o forward.Outcome) {
	s.fwd.written = 0
	for rest := o.Replies; len(rest) > 0; {
		unknown := slices.IndexFunc(rest, func(reply []byte) bool { return len(reply) > 0 })
		if unknown == 0 {
			s.lastWrite = o.Last
			s.relayActiveReply(rest[0])
			rest = rest[1:]
			continue
		}
		if unknown < 0 {
			unknown = len(rest)
		}
		s.answerRestUnknown(s.next+unknown, errNoSavedReply)
		rest = rest[unknown:]
	}
}

// fenceLostRequest prevents a request that was answered -UNKNOWN, and may still be in transit, from
// being executed after the commands that are about to be sent.
func (s *Session) fenceLostRequest(ctx context.Context, end int) error {
	if s.fwd.unfenced == nil || s.findInBatch(end, s.hasEffects) == end {
		return nil
	}
	_, err := s.queryOutcome(ctx, forward.OutcomeQuery{Link: *s.fwd.unfenced})
	if err != nil && !errors.Is(err, errNoQueries) { // an older active has another epoch
		return err
	}
	s.fwd.unfenced = nil
	return nil
}
