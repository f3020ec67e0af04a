package server

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"repld/internal/base/failpoint"
	"repld/internal/kv"
	"repld/internal/redis/commands"
	"repld/internal/redis/resp"
)

var (
	// Aborts the record; SettleBatch raises the panic.
	errPanicked = errors.New("the command's code panicked")
)

// runCommand executes one command of the batch and accounts for it.
func (s *Session) runCommand(e *batchEntry) {
	from := s.out.BeginReply()
	e.quiet = s.replyOff || s.skipOne
	s.skipOne, s.muted = false, false
	s.info.SetLastCommand(e.cmd)
	args, random, restarts := preserveArgs(e.cmd, e.args), s.call.RandState, e.restarts
	published := len(s.published)
	s.call.ScriptTime.BeginExecution(int(restarts))
	executed := s.processCommand(e)
	if e.restarts != restarts {
		s.deferred[0].args, s.call.RandState, s.published = args, random, s.published[:published]
		s.call.Counts.Discard()
		return
	}
	if s.blockState.stillBlocked() {
		s.call.Counts.Discard()
		s.pushes.release() // there is no reply yet that a message could overtake
	}
	s.call.Counts.Commit(&s.srv.shared)
	failed := s.countError(from)
	if e.size+s.out.Len()-from > largeValue && e.cmd != nil {
		s.srv.large.addIfLarge(e, s.out.Len()-from)
		s.hasLargeData = true
	}
	e.quiet = s.muted || e.quiet && !s.wantsReply(e)
	if e.quiet {
		s.out.Truncate(from)
		s.abortStreamedReply()
	}
	e.from, e.to, e.db = from, s.out.Len(), s.call.DB
	s.info.SetDB(e.db)
	s.recordCommandStats(e, executed, failed)
}

// wantsReply reports whether e is answered even though replies were off. This applies to CLIENT
// REPLY ON, and to the subscription commands, whose confirmations are push messages.
func (s *Session) wantsReply(e *batchEntry) bool {
	return e.cmd != nil && (e.cmd.Full == "client|reply" && !s.replyOff && !s.skipOne || e.cmd.Has(commands.PubSub) && e.cmd.Has(commands.Unbatched))
}

// recordCommandStats updates the statistics for a command. A rejected or queued command does not
// count as executed, and a blocked command counts when it is answered.
func (s *Session) recordCommandStats(e *batchEntry, executed, failed bool) {
	end := time.Since(s.srv.started) // reads only the monotonic clock, which is cheaper
	took := end - s.clock
	if s.clock = end; end-s.clockRead >= maxClockAge {
		s.readClocks()
		if s.streamed == nil {
			s.closeView() // it keeps the time at which it was opened
		}
	}
	s.updateTracking(e)
	s.srv.stats.Commands.Add(1)
	if failed {
		s.srv.stats.Errors.Add(1)
		s.blockWrites(e)
		s.noteRedirect(s.out.Bytes()[e.from:e.to])
	}
	if !executed || s.blockState.stillBlocked() {
		return
	}
	s.feedMonitors(e.cmd, e.args, e.db)
	if failed {
		e.cmd.Stats.Failed.Add(1)
	}
	e.cmd.Stats.Calls.Add(1)
	e.cmd.Stats.Nanos.Add(uint64(took))
	if s.srv.slowlog.IsSlow(took) && !e.cmd.Has(commands.SkipSlowlog) {
		user := "" // not "default", which may be a restricted user's name
		if s.user != nil {
			user = s.user.Name
		}
		s.srv.slowlog.Add(&s.info, user, e.cmd, e.args, time.Now(), took)
	}
}

// processCommand rejects, queues or executes a command, with the checks in the same order as
// processCommand in Redis.
func (s *Session) processCommand(e *batchEntry) (executed bool) {
	c := &s.call
	c.Cmd, c.Args = e.cmd, e.args
	if text := s.rejectReason(e); text != "" {
		e.local = true
		s.srv.countRejected(e.cmd)
		s.logRejection(e, text)
		if e.cmd != nil && e.cmd.Name == "exec" {
			s.tx.discard(s)
			if !isRoutingError(text) {
				text = "EXECABORT Transaction discarded because of: " + strings.TrimPrefix(text, "ERR ")
			}
		} else if s.tx.open {
			s.tx.dirty = true
		}
		c.W.Error(text)
		return false
	}
	if s.tx.open && !e.cmd.Has(commands.Control) {
		e.local = true
		s.queueForExec(e)
		return false
	}
	if e.cmd.Has(commands.Unbatched) && len(s.batch) > 1 {
		// collectBatch must prevent this: the command could block under the lock.
		panic("command " + e.cmd.Full + " in a batch with others")
	}
	s.execute(e)
	return true
}

// rejectReason returns the error reply that prevents a command from being executed or queued, or ""
// if there is none.
func (s *Session) rejectReason(e *batchEntry) string {
	switch {
	case e.cmd == nil && e.container != nil && e.container.Name == "cluster" && s.srv.opts.Cluster != nil:
		return errClusterSubcommand
	case e.cmd == nil && e.container != nil:
		return commands.SingleLine("ERR unknown subcommand '" + commands.TruncateArg(e.args[1]) + "'. Try " + strings.ToUpper(commands.CString(e.args[0])) + " HELP.")
	case e.cmd == nil:
		return unknownCommand(e.args)
	case !e.cmd.ArityOK(len(e.args)):
		return "ERR wrong number of arguments for '" + e.cmd.Full + "' command"
	case !s.authed && !e.cmd.Has(commands.NoAuth):
		return "NOAUTH Authentication required."
	case s.tx.open && (e.cmd.Has(commands.NoMulti) || e.cmd.Has(commands.ChangesConn) && s.mayForward()):
		return "ERR Command not allowed inside a transaction"
	case e.size > maxRecordBytes && e.cmd.Has(commands.Write):
		return errLargeRecord
	case s.subscribed() && s.out.Proto() == 2 && !allowedWhileSubscribed(e.cmd):
		return "ERR Can't execute '" + e.cmd.Full + "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
	}
	if text := s.Refuses(e.cmd, e.args); text != "" || s.srv.opts.Cluster == nil {
		return text
	}
	return s.routingError(e)
}

// unknownCommand returns the error reply for an unknown command. It quotes about the first 128
// bytes of the arguments.
func unknownCommand(args [][]byte) string {
	var b strings.Builder
	for _, a := range args[1:] {
		if b.Len() >= commands.MaxEchoedArgLen {
			break
		}
		text := commands.CString(a)
		fmt.Fprintf(&b, "'%s' ", text[:min(len(text), commands.MaxEchoedArgLen-b.Len())])
	}
	return commands.SingleLine("ERR unknown command '" + commands.TruncateArg(args[0]) + "', with args beginning with: " + b.String())
}

// execute calls the command's handler with the view or transaction that it needs.
func (s *Session) execute(e *batchEntry) {
	c := &s.call
	from := s.out.Len()
	e.receipt = s.receipts && (e.cmd.Has(commands.Write) || e.cmd.Name == "exec" && s.tx.writes)
	var err error
	ran := true
	switch {
	case e.cmd.Name == "exec":
		err = s.handleExec(e)
	case e.cmd.Has(commands.Sequence) && s.tx.open:
		e.local = true
		err = cmdWatch(c)
	case e.cmd.Has(commands.Write|commands.Read|commands.Sequence) && s.mode == modeSubmit:
		err = s.runAsRecord(e)
	case e.cmd.OnStandby != nil && s.refusedAsStandby():
		e.receipt = false
		err = e.cmd.OnStandby(&c.Call)
		c.View = nil
	case e.cmd.Has(commands.Write | commands.Sequence):
		cmd := s.readOnlyVariant(e)
		if cmd == nil {
			s.out.Error(s.refusal.Error())
			ran = false
			break
		}
		reads := *e
		c.Cmd, reads.cmd, e.receipt = cmd, cmd, false
		err = s.executeRead(&reads)
		c.View = nil
	case e.cmd.Has(commands.Read):
		err = s.executeRead(e)
		c.View = nil
	default:
		e.local = !e.cmd.Has(commands.ActiveOnly)
		err = e.cmd.Do(&c.Call)
	}
	if failed := s.out.Len() > from && s.out.Bytes()[from] == '-'; failed && ran && e.cmd.Name != "exec" {
		e.scriptError = (err == nil || errors.Is(err, commands.ErrReplied)) && s.runsScript(e.cmd, e.args)
	}
	s.replyIfError(from, err)
}

// refusedAsStandby reports whether the batch was refused because this node is not the active, and
// nobody will send it there.
func (s *Session) refusedAsStandby() bool {
	return s.refusal != nil && s.refusal.Code == "READONLY" && s.refusal != s.writeBlock && !s.relayed && !s.mayForward()
}

// replyIfError replaces the output from offset from with an error reply if the state or the Backend
// returned an error.
func (s *Session) replyIfError(from int, err error) {
	if mustRestart(err) {
		s.out.Truncate(from)
		s.restartCommand(err)
		return
	}
	if s.out.Overflow() {
		s.srv.stats.Overflows.Add(1)
		err = s.call.OutputLimitError()
	}
	if err == nil || errors.Is(err, commands.ErrReplied) {
		return
	}
	s.out.Truncate(from)
	var coded *resp.Error
	if errors.As(err, &coded) {
		s.out.Error(s.clientRefusal(coded).Error())
		return
	}
	s.srv.opts.Logger.Error("command failed with an internal error", "command", s.call.Cmd.Full, "error", err)
	s.out.Error("ERR " + err.Error())
}

// executeRead executes a command on committed state. A command that reads several keys, or a
// collection stored in several rows, must see a consistent state. In the rare case that a write is
// applied meanwhile, the command runs again on a pinned view. A script that may run long has a
// pinned view from the start, so that it never runs again after it was killed or timed out.
func (s *Session) executeRead(e *batchEntry) (err error) {
	c, several := &s.call.Call, e.cmd.Has(commands.Pin) && len(e.args) != 2
	if err := s.OpenView(s.ScriptBudget() == 0 && e.cmd.RunsScript()); err != nil {
		return err
	}
	defer s.endViewReads(&err)
	s.beginViewReads()
	for from, published := s.out.Len(), len(s.published); ; {
		before := s.view.ChangeCounter()
		c.MultiRow = false
		err := e.cmd.Do(c)
		if !several && !c.MultiRow || before%2 == 0 && s.view.ChangeCounter() == before || mustRestart(err) {
			return err
		}
		s.out.Truncate(from)
		s.published = s.published[:published]
		c.Counts.Discard()
		if err := s.view.Pin(); err != nil {
			return err
		}
	}
}

// OpenView sets the call's view to the committed state. If pin is true, all following reads see the
// same state.
func (s *Session) OpenView(pin bool) error {
	if s.view == nil && s.viewErr == nil {
		s.pushes.seenLSN = s.srv.tracking.NextLSN()
		if s.view, s.viewErr = s.srv.opts.Backend.View(s.wall); s.viewErr == nil {
			s.view.LinearizeExpiry()
		}
	}
	if s.viewErr != nil {
		return s.viewErr
	}
	if pin {
		if err := s.view.Pin(); err != nil {
			return err
		}
	}
	s.view.SelectDB(s.call.DB)
	s.call.View = s.view
	return nil
}

// runAsRecord evaluates e, under the sequencer lock, as one atomic write.
func (s *Session) runAsRecord(e *batchEntry) error {
	s.current = e
	db, published := s.call.DB, len(s.published)
	err := s.seq.Record(s.wall, s.recordFn)
	if err != nil {
		e.effects, s.call.DB, s.published = false, db, s.published[:published]
		if s.blockState.stillBlocked() {
			// XREADGROUP could not record its consumer, but waits anyway. Its only reply comes
			// when it is unblocked.
			return nil
		}
	}
	return err
}

// executeCurrent executes s.current.
func (s *Session) executeCurrent() error {
	if s.current.cmd.Name == "exec" {
		return s.runTransaction()
	}
	return s.current.cmd.Do(&s.call.Call)
}

// executeInTxn executes s.current in t. It recovers from a panic and aborts the record, so that the
// panic does not reach the sequencer.
func (s *Session) executeInTxn(t *kv.Txn) (err error) {
	c, published, from := &s.call, len(s.published), s.out.Len()
	c.Txn, c.View = t, t
	t.SelectDB(c.DB)
	c.NowMs = t.LinearizeExpiry()
	c.BeginOOMCheck(s.current.cmd)
	s.beginTxnReads(t)
	defer func() {
		c.Txn, c.View = nil, nil
		if v, miss := recover(), t.Missed(); miss != nil {
			err = miss // whatever followed the miss was based on incomplete data
		} else if v != nil {
			s.panicked, err = v, errPanicked
		}
	}()
	for _, u := range s.uploads.list {
		t.AttachUpload(u)
	}
	failpoint.Hit(failpoint.Command)
	if e := s.current; e.id == nil {
		err = s.executeCurrent()
	} else {
		err = s.executeForwardedOnce(e)
	}
	if c.W.Overflow() {
		return c.OutputLimitError() // abort, because the client could not learn the result
	}
	if err != nil && !errors.Is(err, commands.ErrReplied) {
		return err
	}
	if s.relayed && t.Missed() == nil {
		if err := s.recordForwarded(t, s.out.Bytes()[from:], len(s.published) > published); err != nil {
			return err
		}
	}
	n := t.Size()
	s.current.effects = n > 0
	s.recordedBytes += n
	return nil
}
