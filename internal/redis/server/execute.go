package server

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"repld/internal/base/writelimit"
	"repld/internal/redis/acl"
	"repld/internal/redis/commands"
	"repld/internal/redis/resp"
)

// runCommand executes one command of the batch and accounts for it.
func (s *Session) runCommand(e *batchEntry) {
	from := s.out.BeginReply()
	e.quiet = s.replyOff || s.skipOne
	s.skipOne, s.muted = false, false
	s.info.SetLastCommand(e.cmd)
	args, random, restarts := preserveArgs(e.cmd, e.args), s.call.RandState, e.restarts
	published := len(s.published.messages)
	isWrite := s.isWrite(e.cmd)
	s.call.ScriptTime.BeginExecution(int(restarts))
	s.long.beginCommand(e.cmd)
	executed := s.processCommand(e)
	s.long.endCommand(e.cmd)
	if e.restarts != restarts {
		s.batch.deferred[0].args, s.call.RandState = args, random
		s.published.truncate(published)
		s.call.Counts.Discard()
		return
	}
	s.call.Precomputation.Reset()
	if s.blocker.stillBlocked() {
		s.call.Counts.Discard()
		s.long.endBatch()
		s.pushes.release() // there is no reply yet that a message could overtake
	}
	s.call.Counts.Commit(&s.srv.shared)
	failed := s.countError(from)
	if e.size+s.out.Len()-from > largeValue && e.cmd != nil {
		s.srv.large.addIfLarge(e, s.out.Len()-from)
		s.batch.hasLargeData = true
	}
	e.quiet = s.muted || e.quiet && !s.wantsReply(e)
	if e.quiet {
		s.out.Truncate(from)
		s.abortStreamedReply()
	}
	e.from, e.to, e.db = from, s.out.Len(), s.call.DB
	if s.served.SavesReplies() {
		s.noteForwardedReply(e, isWrite)
	}
	s.info.SetDB(e.db)
	s.recordCommandStats(e, executed, failed)
	if s.subscriptions.queued {
		s.subscriptions.queueReply(s.cutReply(from))
		e.to = from
	}
}

// wantsReply reports whether e is answered even though replies were off. This applies to CLIENT
// REPLY ON, and to the subscription commands, whose confirmations are push messages.
func (s *Session) wantsReply(e *batchEntry) bool {
	return e.cmd != nil && (e.cmd.Full == "client|reply" && !s.replyOff && !s.skipOne || changesSubscriptions(e.cmd))
}

// recordCommandStats updates the statistics for a command. A rejected or queued command does not
// count as executed, and a blocked command counts when it is answered.
func (s *Session) recordCommandStats(e *batchEntry, executed, failed bool) {
	took, reread := s.clock.endCommand()
	took += s.long.precomputed
	s.long.precomputed = 0
	if reread && s.streamed == nil {
		s.reads.close() // the view keeps the time at which it was opened
	}
	if s.tracker.endCommand(e.cmd, s.tx.open) && s.mode == modeView {
		s.tracker.recordForwardedWrite(s.fwd.written)
	}
	s.srv.stats.Commands.Add(1)
	if failed {
		s.srv.stats.Errors.Add(1)
		s.blockWrites(e)
		s.router.noteRedirect(s.out.Bytes()[e.from:e.to])
		s.noteErrorOnAgent(e, s.out.Bytes()[e.from:e.to])
	}
	if !executed || s.blocker.stillBlocked() {
		return
	}
	s.srv.monitors.feed(s, e.cmd, e.args, e.db)
	if failed {
		e.cmd.Stats.Failed.Add(1)
	}
	e.cmd.Stats.AddTimedCall(took)
	if s.srv.slowlog.IsSlow(took) && !e.cmd.Has(commands.SkipSlowlog) {
		user := "" // not "default", which may be a restricted user's name
		if s.identity.user != nil {
			user = s.identity.user.Name
		}
		s.srv.slowlog.Add(&s.info, user, e.cmd, e.args, time.Now(), took)
	}
}

// processCommand rejects, queues or executes a command, with the checks in the same order as
// processCommand in Redis.
func (s *Session) processCommand(e *batchEntry) (executed bool) {
	c := &s.call
	c.Cmd, c.Args = e.cmd, e.args
	if why := s.rejectReason(e); why.code != accepted {
		text := why.text
		e.local = true
		s.srv.countRejected(e.cmd)
		if why.code == rejectDenied {
			s.identity.logDenied(e.cmd, e.args, aclContext(s.tx.open))
		}
		if text == errLargeRecord {
			s.reportRefusedWrite(e.cmd, writelimit.RecordBytes.Mark(errors.New(text)))
		}
		if e.cmd != nil && e.cmd.Name == "exec" {
			watched := s.tx.open && !s.tx.dirty && s.tx.hasWatched()
			s.tx.discard()
			if watched && why.code.invitesRetry() { // the retry would lack the WATCH
				c.W.NullArray()
				return false
			}
			if !why.code.concernsRoute() {
				text = "EXECABORT Transaction discarded because of: " + strings.TrimPrefix(text, "ERR ")
			}
		} else if s.tx.open {
			s.tx.dirty = true
		}
		if s.router.route.gate != nil && e.cmd != nil && subscribes(e.cmd) {
			s.dismissSubscriber(why)
		}
		c.W.Error(text)
		return false
	}
	if s.tx.open && !e.cmd.Has(commands.Control) {
		e.local = true
		s.tx.queue(e)
		return false
	}
	if e.cmd.Has(commands.Unbatched) && len(s.batch.entries) > 1 {
		// collectBatch must prevent this: the command could block under the lock.
		panic("command " + e.cmd.Full + " in a batch with others")
	}
	s.execute(e)
	return true
}

// usageError returns the error reply for a command that is malformed or not allowed in the state of
// the connection, or "".
func (s *Session) usageError(e *batchEntry) string {
	switch {
	case e.cmd == nil && e.container != nil && e.container.Name == "cluster" && s.srv.opts.Cluster != nil:
		return errClusterSubcommand
	case e.cmd == nil && e.container != nil:
		return commands.SingleLine("ERR unknown subcommand '" + commands.TruncateArg(e.args[1]) + "'. Try " + strings.ToUpper(commands.CString(e.args[0])) + " HELP.")
	case e.cmd == nil:
		return s.srv.unknownCommand(e.args)
	case !e.cmd.ArityOK(len(e.args)):
		return "ERR wrong number of arguments for '" + e.cmd.Full + "' command"
	case !s.identity.authed && !e.cmd.Has(commands.NoAuth):
		return "NOAUTH Authentication required."
	case s.tx.open && (e.cmd.Has(commands.NoMulti) || acl.ChangesUsers(e.cmd) || e.cmd.Has(commands.ChangesConn) && s.fwd.enabled()):
		return "ERR Command not allowed inside a transaction"
	case e.size > maxRecordBytes && e.cmd.Has(commands.Write):
		return errLargeRecord
	case s.info.Subscribed() && s.out.Proto() == 2 && !allowedWhileSubscribed(e.cmd):
		return "ERR Can't execute '" + e.cmd.Full + "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
	}
	return ""
}

// unknownCommand returns the error reply for an unknown command. It quotes about the first 128
// bytes of the arguments.
func (s *Server) unknownCommand(args [][]byte) string {
	var b strings.Builder
	for _, a := range args[1:] {
		if b.Len() >= commands.MaxEchoedArgLen {
			break
		}
		text := commands.CString(a)
		fmt.Fprintf(&b, "'%s' ", text[:min(len(text), commands.MaxEchoedArgLen-b.Len())])
	}
	b.WriteString(s.enableHint(args))
	return commands.SingleLine("ERR unknown command '" + commands.TruncateArg(args[0]) + "', with args beginning with: " + b.String())
}

// execute calls the command's handler with the view or transaction that it needs.
func (s *Session) execute(e *batchEntry) {
	c := &s.call
	from := s.out.Len()
	e.receipt = s.receipts && (e.cmd.Has(commands.Write) || e.cmd.Name == "exec" && s.tx.writes)
	var err error
	ran := true
	db := c.DB
	published := len(s.published.messages)
	irreversible := s.tx.irreversible && e.cmd.Name == "exec"
	isWrite := s.isWrite(e.cmd)
	s.memory.beginCommand(e)
	switch {
	case e.inDoubt: // publishers expect no delivery guarantee, and some exit on an error
		e.local = true
		s.out.Int(0)
	case e.cmd.Name == "exec":
		err = s.tx.exec(e)
	case e.cmd.Has(commands.Sequence) && s.tx.open:
		e.local = true
		err = cmdWatch(c)
	case e.cmd.Has(commands.Write|commands.Read|commands.Sequence) && s.mode == modeSubmit:
		c.Preparation = e.prepared
		err = s.submission.runAsRecord(e)
		c.Preparation = nil
		if !mustRestart(err) {
			e.prepared = nil
		}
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
	err = s.memory.endCommand(from, err)
	if s.out.HasErrorAt(from) && ran && e.cmd.Name != "exec" {
		e.scriptError = (err == nil || errors.Is(err, commands.ErrReplied)) && s.runsScript(e.cmd, e.args)
	}
	if !s.out.Overflow() && (err == nil || errors.Is(err, commands.ErrReplied)) {
		return
	}
	// The reply is discarded, so the effects outside the state must be too.
	c.DB = db
	s.published.truncate(published)
	if isWrite && !mustRestart(err) {
		s.reportRefusedWrite(e.cmd, err)
	}
	s.replyIfError(from, err)
	if irreversible {
		s.tx.qualifyRefusal(from)
	}
}

// refusedAsStandby reports whether the batch was refused because this node is not the active, and
// nobody will send it there.
func (s *Session) refusedAsStandby() bool {
	return s.refusal != nil && s.refusal.Code == "READONLY" && s.refusal != s.writeBlock && !s.relayed && !s.fwd.enabled()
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
		err = s.call.OutputLimitError()
	}
	if err == nil || errors.Is(err, commands.ErrReplied) {
		return
	}
	if commands.IsOutputLimitError(err) {
		s.srv.stats.Overflows.Add(1)
		s.identity.logLimit("reply refused: it exceeds client.output_limit", slog.Int("limit", s.out.Limit()))
	}
	s.out.Truncate(from)
	var coded *resp.Error
	if errors.As(err, &coded) {
		s.out.Error(s.clientRefusal(coded).Error())
		return
	}
	if writelimit.Find(err) == nil {
		s.srv.opts.Logger.Error("command failed with an internal error",
			"command", s.call.Cmd.Full, "error", err)
	}
	s.out.Error("ERR " + err.Error())
}

// executeRead executes a command on committed state. A command that reads several keys, or a
// collection stored in several rows, must see a consistent state. A script that may run long has a
// pinned view from the start, so that it never runs again after it was killed or timed out.
func (s *Session) executeRead(e *batchEntry) (err error) {
	c, several := &s.call.Call, e.cmd.Has(commands.Pin) && len(e.args) != 2
	if err := s.reads.open(s.scriptBudget() == 0 && e.cmd.RunsScript()); err != nil {
		return err
	}
	defer s.reads.end(&err)
	s.beginViewReads(e)
	return s.readConsistently(func() (bool, error) {
		c.MultiRow = false
		err := e.cmd.Do(c)
		return several || c.MultiRow, err
	})
}

// readConsistently calls read. If that has read several rows, which a write has changed meanwhile,
// it discards the reply and calls it again on a pinned view.
func (s *Session) readConsistently(read func() (several bool, err error)) error {
	for from, published := s.out.Len(), len(s.published.messages); ; {
		s.reads.view.BeginReads()
		several, err := read()
		if !several || s.reads.view.ReadsAreConsistent() || mustRestart(err) {
			s.memory.checkRoom(from, err)
			return err
		}
		s.abortStreamedReply()
		s.out.Truncate(from)
		s.published.truncate(published)
		s.call.Counts.Discard()
		if err := s.reads.view.Pin(); err != nil {
			return err
		}
	}
}

// readOnlyVariant returns the read-only command that can run e, if e is a script that declares that
// it does not write. Otherwise it returns nil.
func (s *Session) readOnlyVariant(e *batchEntry) *commands.Command {
	if e.cmd.Group != "scripting" || !e.cmd.Has(commands.Write) || s.reads.open(false) != nil {
		return nil
	}
	s.call.Cmd, s.call.Args = e.cmd, e.args
	defer func() { s.call.View = nil }()
	return s.call.ReadOnlyVariant()
}
