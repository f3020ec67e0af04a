package server

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/commands/stream"
	"repld/internal/redis/ending"
	"repld/internal/redis/forward"
	"repld/internal/redis/resp"
)

// This file handles forwarded commands that block on the active, and outlive it.

// beginBlocking marks the session as blocked until [forwarder.endBlocking].
func (f *forwarder) beginBlocking() {
	f.s.info.SetLastCommand(f.s.batch.peek().cmd)
	f.wait, f.waitCtx, f.endWait = f.s.blocker.beginWait(waitForData)
	f.tried, f.sent = false, false
}

func (f *forwarder) endBlocking() {
	if f.wait != nil {
		f.endWait()
		f.wait, f.waitCtx, f.endWait = nil, nil, nil
	}
}

// answerIfInterrupted ends a blocking command that had no effect, if its client has left or was
// unblocked. It reports whether it did. A command that takes nothing is tried once in any case.
func (f *forwarder) answerIfInterrupted() bool {
	s := f.s
	if f.wait == nil {
		return false
	}
	e := s.batch.peek()
	switch why := f.wait.ended(); {
	case why == nil, why == backend.ErrWaitCanceled && !f.tried && !f.hasEffects(e):
		return false
	case why == errUnblocked:
		f.answer(e, func() { s.out.Error(unblockedReply) })
	case why == errBlockTimeout && e.cmd.IsWait():
		f.answer(e, func() { writeAcked(s.out, e.cmd, 0) })
	case why == errBlockTimeout:
		f.answer(e, s.out.NullArray)
	default:
		s.end.Record(ending.Abandoned)
	}
	s.batch.advance()
	return true
}

// waitWasCutShort reports whether reply answers a WAIT or WAITAOF with too few standbys, and must
// not be relayed because the client has left or was unblocked with an error.
func (f *forwarder) waitWasCutShort(e *batchEntry, reply []byte) bool {
	if f.wait == nil || !e.cmd.IsWait() || reply[0] == '-' {
		return false
	}
	want, _ := resp.ParseInt(e.args[len(e.args)-2])
	acked, _ := resp.ParseInt(bytes.TrimSpace(reply[bytes.LastIndexByte(reply, ':')+1:]))
	why := f.wait.ended()
	return acked < want && (why == errUnblocked || why == backend.ErrWaitCanceled)
}

// prepareBlockingRetry prepares a blocking command that had no effect to wait for the rest of its
// time.
func (f *forwarder) prepareBlockingRetry(ctx context.Context, began time.Time, cause any) {
	s := f.s
	e := s.batch.peek()
	if _, ids := lastIDArgs(e); f.sent && len(ids) > 0 {
		// The next active would resolve "$" again, and skip the entries added meanwhile.
		s.batch.advance()
		s.end.Record(ending.Abandoned)
		return
	}
	e.args, e.overdue = s.blocker.reduceTimeout(e, time.Since(began))
	if left := e.cmd.BlockTimeout(e.args); left > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, left)
		defer cancel()
	}
	began = time.Now()
	f.awaitRetry(ctx, cause, nil, false)
	e.args, _ = s.blocker.reduceTimeout(e, time.Since(began))
}

// lastIDArgs returns the keys that a blocking XREAD reads from the ID "$", and the indexes of those
// IDs in its arguments.
func lastIDArgs(e *batchEntry) (keys []string, ids []int) {
	if !e.mayBlock || e.cmd.Name != "xread" {
		return nil, nil
	}
	var all []int
	e.cmd.EachKey(e.args, func(i int, _ commands.KeyAccess) bool {
		all = append(all, i)
		return true
	})
	for _, key := range all {
		if id := key + len(all); id < len(e.args) && string(e.args[id]) == "$" {
			keys, ids = append(keys, string(e.args[key])), append(ids, id)
		}
	}
	return keys, ids
}

// resolveLastIDs replaces each "$" in a blocking XREAD with the last ID of its stream, so that the
// command means the same at any later active. After an error reply, they stay as they are. It
// fails only if l has failed.
func (f *forwarder) resolveLastIDs(ctx context.Context, l *forward.Link) error {
	s := f.s
	e := s.batch.peek()
	keys, ids := lastIDArgs(e)
	if len(keys) == 0 {
		return nil
	}
	last, err := l.CallIn(ctx, s.call.DB, append([]string{"repld.lastids"}, keys...)...)
	if _, replied := errors.AsType[*resp.Error](err); err != nil && !replied {
		return err
	}
	if len(last) == len(ids) {
		e.args = slices.Clone(e.args)
		for i, id := range ids {
			e.args[id] = last[i]
		}
	}
	return nil
}

// cmdLastIDs implements REPLD.LASTIDS key [key ...]; see package forward.
func cmdLastIDs(c *call) error {
	if !c.s.relayed {
		return c.Fail(errStandbysOnly)
	}
	return stream.WriteLastIDs(&c.Call)
}
