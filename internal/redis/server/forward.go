package server

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/forward"
	"repld/internal/redis/resp"
	"repld/wal"
)

// ErrNotSent is returned by a link's Write if the active will never receive the whole request, and
// so will not execute it. It is a distinct error because lower layers can return others, even
// net.ErrClosed, for bytes that do arrive.
var ErrNotSent = errors.New("the link closed before the whole request was sent")

// forwardState is the session state for commands that are forwarded to the active while this node
// is a standby. Connection state (protocol, name, MULTI queue) stays on this node. The active sees
// only whole commands, whole transactions and the keys of WATCH.
//
// A command is sent again only if it is known to have had no effect: see recoverAnswer.
type forwardState struct {
	link      *forward.Link // held over several batches while keys are watched there
	watching  bool          // keys are watched on link
	watchLost bool          // a link with watched keys was lost, so the next EXEC aborts
	reported  bool          // REPLD.EPOCH told the client that its commands are forwarded

	unfenced *forward.Identity // a link whose lost request may still be executed
	written  wal.LSN           // Answer.Written of the last answer
}

// forwardRetryInterval is how often a session retries to reach an active. It also retries when
// roles change.
const forwardRetryInterval = 5 * time.Millisecond

// mayForward reports whether the session forwards its commands while this node is a standby. Such a
// connection can stay open when roles change.
func (s *Session) mayForward() bool {
	o := &s.srv.opts
	return o.Forward != nil && (s.info.Unix || o.Cluster != nil && !s.relayed)
}

// mustForward reports whether the batch in progress has to be executed by another node.
func (s *Session) mustForward() bool {
	if !s.mayForward() || s.srv.opts.Forward.Active() || s.readsOnStandby() {
		return false
	}
	for i := range s.batch[s.next:] {
		if e := &s.batch[s.next+i]; e.cmd != nil && (e.cmd.Has(commands.Read|commands.Write|commands.Sequence|commands.ActiveOnly) || e.cmd.Name == "exec" || e.cmd.IsWait()) {
			return true
		}
	}
	return false
}

// runsOnActive reports whether e is executed by the active, given the session's state before it.
func (s *Session) runsOnActive(e *batchEntry) bool {
	if e.cmd == nil || s.rejectReason(e) != "" {
		return false
	}
	if e.cmd.Name == "exec" {
		return s.tx.open && !s.tx.dirty && !s.tx.watching && !s.fwd.watchLost
	}
	return !s.tx.open && (e.cmd.Has(commands.Read|commands.Write|commands.Sequence|commands.ActiveOnly) || e.cmd.IsWait())
}

// canReadLocally opens the view for a read-only batch that could be forwarded. It returns false if
// that fails because this node has just stopped being the active.
func (s *Session) canReadLocally() bool {
	if !s.mayForward() || s.next > 0 {
		return true
	}
	for i := range s.batch {
		if cmd := s.batch[i].cmd; cmd != nil && cmd.Has(commands.Read) {
			if s.OpenView(false) == nil || s.srv.opts.Forward.Active() {
				return true
			}
			s.viewErr = nil
			return false
		}
	}
	return true
}

// retainForForwarding reports whether a refused batch should be forwarded instead. None of its
// commands may have been executed here.
func (s *Session) retainForForwarding(refusal *resp.Error) bool {
	if !s.mayForward() || s.evaluated || refusal.Code != "READONLY" || s.srv.opts.Forward.Active() {
		return false
	}
	s.call.statusValid = false
	return true
}

// runRemote executes the batch, forwarding commands to the active as needed. It returns early if
// this node becomes the active.
func (s *Session) runRemote(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.info.CloseCtx, cancel)()
	s.mode, s.miss = modeView, nil
	s.beginBatch()
	for s.next < len(s.batch) && !s.closing {
		e := &s.batch[s.next]
		if !s.runsOnActive(e) {
			s.next++
			s.runLocal(e)
			continue
		}
		if s.forwardCommands(ctx, s.forwardRequestEnd()) {
			s.resumeLocally()
			return
		}
		if s.out.Len() > commands.ChunkBytes {
			s.deferRestOfBatch() // send these replies first
		}
	}
	s.finishBatch()
}

// forwardRequestEnd returns the end index of the commands, starting at s.next, that are forwarded
// in one request.
func (s *Session) forwardRequestEnd() int {
	first := &s.batch[s.next]
	if first.cmd.Name == "exec" {
		return s.next + 1
	}
	saves, publishes := false, false
	return s.findInBatch(len(s.batch), func(e *batchEntry) bool {
		if !s.runsOnActive(e) || e.cmd.Name == "exec" {
			return true
		}
		if s.writeBlock != nil && e.cmd.Has(commands.Write) != first.cmd.Has(commands.Write) {
			return true // reads are still allowed
		}
		// PUBLISH leaves no record, so no query could tell whether it was executed.
		saves, publishes = saves || s.wantsSavedReply(e), publishes || e.cmd.Has(commands.NoRetry)
		return saves && publishes
	})
}

// findInBatch returns the index of the first command from next to end that matches, or end.
func (s *Session) findInBatch(end int, match func(*batchEntry) bool) int {
	for i := s.next; i < end; i++ {
		if match(&s.batch[i]) {
			return i
		}
	}
	return end
}

// runLocal executes a command that is not forwarded, because it only concerns the connection, is
// queued for EXEC, or ends a transaction.
func (s *Session) runLocal(e *batchEntry) {
	if e.cmd != nil && e.cmd.Name == "exec" && s.tx.open && !s.tx.dirty && s.rejectReason(e) == "" {
		// Keys were watched on a node that is no longer the active, so EXEC aborts as if one had
		// changed.
		s.answer(e, nil, func() { s.out.NullArray() })
		s.tx.discard(s)
		return
	}
	s.runCommand(e)
}

// resumeLocally leaves the rest of the batch to be executed on this node.
func (s *Session) resumeLocally() {
	s.deferRestOfBatch()
	s.closeWatchLink()
}

// forwardCommands forwards the commands up to end, all of which must run on the active, and writes
// their replies. It returns true if this node has become the active; s.next is then the first
// unanswered command. It returns early if much output is pending, or if a blocking command must be
// sent again.
func (s *Session) forwardCommands(ctx context.Context, end int) (here bool) {
	wait, cancel := context.WithTimeout(ctx, s.srv.opts.ForwardWait)
	defer cancel()
	began := time.Now()
	s.blockState.remote.Store(s.mayBlockOnKey())
	defer s.blockState.remote.Store(false)
	var last *resp.Error
	for s.next < end && s.out.Len() <= commands.ChunkBytes {
		changed := s.srv.opts.Forward.Changed()
		if s.srv.opts.Forward.Active() {
			return true
		}
		l, err := s.linkFor(wait, end)
		if err == nil {
			refusal, ok := s.tryForward(ctx, l, end)
			if ok || s.next == end {
				continue
			}
			last = cmp.Or(refusal, last)
		}
		if s.abortIfWatchLost() {
			return false
		}
		if err == nil && s.mayBlockOnKey() {
			s.prepareBlockingRetry(ctx, began, changed, last != nil)
			return false
		}
		if !awaitRetry(wait, changed) {
			s.refuseRest(end, last)
		}
	}
	return false
}

// linkFor returns a link on which the commands up to end can be sent.
func (s *Session) linkFor(ctx context.Context, end int) (*forward.Link, error) {
	if err := s.fenceLostRequest(ctx, end); err != nil {
		return nil, err
	}
	return s.getLink(ctx)
}

// tryForward sends one request with some of the commands up to end, and releases l. Commands that
// it leaves unanswered had no effect. ok is false if the active refused or did not answer.
func (s *Session) tryForward(ctx context.Context, l *forward.Link, end int) (refusal *resp.Error, ok bool) {
	if s.writeBlock != nil && !s.onlyReads(end) {
		s.releaseLink(l)
		s.failRemainingCommands(end, s.writeBlock.Error(), s.writeBlock.Error())
		s.closing = true
		return nil, true
	}
	first := s.next
	if text := s.unsupportedByActive(l, &s.batch[first]); text != "" {
		s.releaseLink(l)
		s.failRemainingCommands(first+1, text, text)
		return nil, true
	}
	end = s.findInBatch(end, func(e *batchEntry) bool { return s.unsupportedByActive(l, e) != "" })
	refusal, err := s.forwardRoundTrip(ctx, l, end)
	if err == nil && refusal == nil {
		s.releaseLink(l)
		return nil, true
	}
	s.closeFailedLink(l)
	if err != nil && !errors.Is(err, ErrNotSent) {
		s.recoverAnswer(ctx, l, first, end, err)
	}
	return refusal, false
}

// awaitRetry waits until the active should be tried again. It returns false if ctx ends first.
func awaitRetry(ctx context.Context, changed <-chan struct{}) bool {
	retry := time.NewTimer(forwardRetryInterval)
	defer retry.Stop()
	select {
	case <-changed:
	case <-retry.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// prepareBlockingRetry prepares a blocking command that had no effect to wait for the rest of its
// time. A pop whose request was lost may never have seen its keys, so it gets one more try after
// its timeout.
func (s *Session) prepareBlockingRetry(ctx context.Context, began time.Time, changed <-chan struct{}, refused bool) {
	e := &s.batch[s.next]
	var over bool
	e.args, over = s.reduceTimeout(e, time.Since(began))
	if over && (refused || e.overdue || !s.hasEffects(e)) {
		s.answer(e, nil, s.out.NullArray)
		s.next++
		return
	}
	e.overdue = over
	awaitRetry(ctx, changed)
}

// abortIfWatchLost aborts the next command if it is an EXEC whose keys were watched on a lost link,
// and reports whether it did. No part of the transaction was executed.
func (s *Session) abortIfWatchLost() bool {
	if !s.fwd.watchLost || s.batch[s.next].cmd.Name != "exec" {
		return false
	}
	s.answer(&s.batch[s.next], nil, func() { s.out.NullArray() })
	s.tx.discard(s)
	s.next++
	return true
}

func (s *Session) onlyReads(end int) bool {
	for i := s.next; i < end; i++ {
		cmd := s.batch[i].cmd
		if cmd.Has(commands.Write) || cmd.Name == "exec" && s.tx.writes {
			return false
		}
	}
	return true
}

// refuseRest refuses the unexecuted commands up to end, because no active was found in time.
func (s *Session) refuseRest(end int, last *resp.Error) {
	if last == nil {
		st := s.call.groupStatus()
		last = backend.ReadOnlyError(st.Epoch, st.Active)
	}
	last = s.clientRefusal(last)
	if last.Code == "MASTERDOWN" || last.Code == "LOADING" || last.Code == "TRYAGAIN" {
		s.failRemainingCommands(end, last.Error(), last.Error())
		return
	}
	s.failRemainingCommands(end, last.Error(), backend.MasterDownError().Error())
}

// answerRestUnknown answers the commands up to end, whose outcome cannot be determined (R13). For a
// blocking command it closes the connection instead; see finishBlocked.
func (s *Session) answerRestUnknown(end int, why error) {
	s.lastWrite = forward.LastWritePos{LSN: unknownLSN}
	s.srv.stats.Unknown.Add(1)
	s.srv.opts.Logger.Warn("forwarded write outcome unknown", "client", s.info.ID, "error", why)
	if s.mayBlockOnKey() {
		s.next, s.closing = end, true
		return
	}
	if _, selects := s.tx.selectedDB(); selects {
		s.closing = true // the selected database is now unknown
	}
	s.failRemainingCommands(end, unknownWrite, unknownRead)
}

// failRemainingCommands answers the commands up to end with one error for writes and one for reads.
func (s *Session) failRemainingCommands(end int, write, read string) {
	for ; s.next < end; s.next++ {
		e := &s.batch[s.next]
		text := read
		if e.cmd.Has(commands.Write|commands.NoRetry) || e.cmd.Name == "exec" {
			text = write
		}
		s.answer(e, nil, func() {
			if text == unknownWrite && e.cmd.Has(commands.NoRetry) {
				// Report no receivers: publishers expect no delivery guarantee, and some exit on an
				// error.
				s.out.Int(0)
				return
			}
			s.out.Error(text)
		})
		if e.cmd.Name == "exec" {
			s.tx.discard(s)
		}
		if e.cmd.Has(commands.Sequence) && text == unknownRead {
			s.fwd.watchLost = true // a pipelined EXEC must not run without its WATCH
		}
	}
}

// answer writes the reply to e, by calling write if it is not nil, and updates the statistics as
// run does.
func (s *Session) answer(e *batchEntry, reply []byte, write func()) {
	from := s.out.BeginReply()
	e.quiet = s.replyOff || s.skipOne
	s.skipOne = false
	s.info.SetLastCommand(e.cmd)
	if write != nil {
		write()
	} else {
		s.out.Raw(reply)
	}
	failed := s.countError(from)
	if e.quiet {
		s.out.Truncate(from)
	}
	e.from, e.to = from, s.out.Len()
	s.recordCommandStats(e, e.cmd != nil, failed)
}

// forwardRoundTrip sends the commands from s.next to end and receives the replies of those that
// were executed. refusal gives the reason why the others were not.
func (s *Session) forwardRoundTrip(ctx context.Context, l *forward.Link, end int) (refusal *resp.Error, err error) {
	defer context.AfterFunc(ctx, l.Abort)()
	s.trackForwardedReads(end)
	if err := s.sendOnLink(l, end); err != nil {
		return nil, err
	}
	head, err := l.ReceiveHeader()
	if err != nil {
		return nil, err
	}
	s.updateWritePos(head.Last)
	s.fwd.written = head.Written
	at := 0
	for s.next < end {
		e := &s.batch[s.next]
		n := s.wireCommandCount(e)
		if at+n > len(head.Lengths) {
			break
		}
		reply, err := l.ReceiveReplies(head.Lengths[at:at+n], s.srv.opts.MaxOutputBytes)
		if err != nil {
			return nil, err
		}
		at += n
		s.relayActiveReply(reply)
	}
	if head.Refusal == "" {
		if s.next < end {
			return nil, errors.New("the active answered too few commands")
		}
		return nil, nil
	}
	// Discard the replies to the first commands of an unfinished transaction, which had no effects.
	if _, err := l.ReceiveReplies(head.Lengths[at:], s.srv.opts.MaxOutputBytes); err != nil {
		return nil, err
	}
	code, text, _ := strings.Cut(head.Refusal, " ")
	return &resp.Error{Code: code, Message: text}, nil
}

// relayActiveReply answers the next command with the active's reply.
func (s *Session) relayActiveReply(reply []byte) {
	e := &s.batch[s.next]
	s.answer(e, reply, nil)
	switch {
	case e.cmd.Name == "exec":
		if db, ok := s.tx.selectedDB(); ok && reply[0] == '*' && string(reply[:2]) != "*-" {
			s.call.DB = db
		}
		s.fwd.link, s.fwd.watching = nil, false // EXEC has unwatched the keys on the active
		s.tx.discard(s)
	case e.cmd.Has(commands.Sequence) && len(reply) > 0 && reply[0] == '+':
		s.fwd.watching = true
	}
	s.next++
}

// wireCommandCount returns the number of commands that are sent over the link for e.
func (s *Session) wireCommandCount(e *batchEntry) int {
	if e.cmd.Name == "exec" {
		return len(s.tx.queued) + 2
	}
	return 1
}
