package server

import (
	"errors"
	"log/slog"
	"slices"

	"repld/internal/redis/commands"
	"repld/internal/redis/conn"
	"repld/internal/redis/feed"
	"repld/internal/redis/forward"
	"repld/internal/redis/resp"
)

// collectBatch builds the next batch and decides how it is executed. It takes complete commands
// from the reader until it reaches a limit or a command that must run alone.
func (s *Session) collectBatch() {
	s.resetBatch()
	limit, size := s.srv.opts.MaxBatch, 0
	if !s.authed {
		limit = 1 // the result of AUTH decides which limits apply to the next request
	}
	// Simulate MULTI and EXEC, so that the mode is decided before anything is executed.
	open, writes := s.tx.open, s.tx.writes
	for len(s.batch) < limit && size < batchBytes {
		e, ok := s.nextEntry()
		if !ok {
			return
		}
		if e.cmd != nil && (e.mayBlock || e.cmd.Has(commands.Unbatched)) && (!open || e.cmd.Has(commands.Control)) {
			if len(s.batch) > 0 {
				s.deferred = slices.Insert(s.deferred, 0, e)
				return
			}
			s.batch = append(s.batch, e)
			s.needsSequencer = e.mayBlock
			s.blocking = e.cmd.Has(commands.Blocking) && e.cmd.ArityOK(len(e.args)) && s.authed
			return
		}
		s.batch = append(s.batch, e)
		size += e.size
		if e.cmd == nil || !e.cmd.ArityOK(len(e.args)) {
			if e.cmd != nil && e.cmd.Name == "exec" {
				open, writes = false, false // a malformed EXEC discards the transaction
			}
			continue
		}
		switch {
		case e.cmd.Has(commands.Control):
			switch e.cmd.Name {
			case "multi":
				open = open || s.rejectReason(&e) == ""
			case "exec":
				s.needsSequencer = s.needsSequencer || open && (writes || s.tx.watching)
				if s.tx.unbatched {
					return // it may change which commands are allowed next
				}
				open, writes = false, false
			case "discard":
				open, writes = false, false
			case "watch":
				s.needsSequencer = s.needsSequencer || !open
			}
		case open && e.cmd.Has(commands.Unbatched) && !e.cmd.Has(commands.Read):
			return // EXEC belongs to a later batch, which knows of this command
		case open:
			writes = writes || e.cmd.Has(commands.Write)
		default:
			s.needsSequencer = s.needsSequencer || e.cmd.Has(commands.Write)
		}
	}
}

// deferRestOfBatch moves the commands that have not started to the next batch, which decides again
// how to execute them.
func (s *Session) deferRestOfBatch() {
	if s.next < len(s.batch) {
		s.deferred = append(slices.Clone(s.batch[s.next:]), s.deferred...)
		s.batch = s.batch[:s.next]
	}
}

// discardInput drops the commands that were received and are not in the batch.
func (s *Session) discardInput() {
	s.deferred, s.protoErr, s.in = nil, nil, resp.NewReader(s.srv.opts.Limits)
	s.in.SetAuthenticated(s.authed)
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

// nextEntry returns the next command left over from a previous batch, or else the next one from the
// reader.
func (s *Session) nextEntry() (batchEntry, bool) {
	if len(s.deferred) > 0 {
		e := s.deferred[0]
		s.deferred = s.deferred[1:]
		return e, true
	}
	if s.protoErr != nil {
		return batchEntry{}, false
	}
	args, err := s.in.Next()
	if err != nil {
		s.protoErr = err
		return batchEntry{}, false
	}
	if args == nil {
		return batchEntry{}, false
	}
	var id []byte
	if s.relayed && s.served.Version < forward.VersionOutcomes {
		args, id = unwrapOnceCommand(args)
	}
	cmd, container := s.lookupCommand(args)
	if cmd == nil && resp.LooksLikeHTTP(args[0]) {
		s.protoErr = errHTTP
		return batchEntry{}, false
	}
	if cmd == s.srv.xread && cmd != nil && feed.IsFeedRead(args) {
		cmd = &s.srv.feedCmd
	}
	e := batchEntry{cmd: cmd, container: container, args: args, id: id}
	if s.relayed {
		e.index = s.served.NextIndex()
	}
	for _, a := range args {
		e.size += len(a)
	}
	e.mayBlock = s.mayWait(cmd, args)
	return e, true
}

// lookupCommand is Table.Lookup with a one-entry cache, because most clients repeat the same
// command.
func (s *Session) lookupCommand(args [][]byte) (cmd, container *commands.Command) {
	if s.cachedCmd != nil && commands.EqualFold(args[0], s.cachedCmd.Name) {
		return s.cachedCmd, nil
	}
	cmd, container = s.srv.shared.Table.Lookup(args)
	if cmd != nil && cmd.Full == cmd.Name && len(cmd.Subs) == 0 {
		s.cachedCmd = cmd
	}
	return cmd, container
}

// mayWait reports whether a command may block on a key, directly or inside REPLD.ONCE.
func (s *Session) mayWait(cmd *commands.Command, args [][]byte) bool {
	if cmd == nil || !cmd.ArityOK(len(args)) {
		return false
	}
	if cmd.Name == "repld.once" {
		inner, _ := s.srv.shared.Table.Lookup(args[3:])
		return inner != nil && inner.TimeoutIndex(args[3:]) > 0
	}
	return cmd.TimeoutIndex(args) > 0
}

// errHTTP closes a connection without a reply.
var errHTTP = errors.New("an HTTP request")

// protocolError reports s.protoErr and marks the connection for closing.
func (s *Session) protocolError() conn.State {
	s.srv.stats.ProtocolErrors.Add(1)
	if s.protoErr == errHTTP {
		s.srv.opts.LogLimiter.Log(s.clientHost(), "client disconnected: it sent an HTTP request, possibly a cross-protocol attack from a web page", slog.String("from", s.clientHost()))
	} else {
		s.out.Error("ERR " + s.protoErr.Error())
	}
	s.closing = true
	return conn.Closing
}

// resetBatch clears the previous batch and frees oversized buffers.
func (s *Session) resetBatch() {
	if cap(s.batch) > keepBatchLen {
		s.batch = nil
	}
	if cap(s.call.Scratch) > keepScratch {
		s.call.Scratch = nil
	}
	if len(s.deferred) == 0 {
		s.deferred = nil
	}
	if s.hasLargeData && len(s.deferred) == 0 {
		clear(s.batch[:cap(s.batch)]) // free large arguments now rather than at the next command
		s.call.Args, s.current, s.hasLargeData = nil, nil, false
		s.in.Release()
	}
	s.batch = s.batch[:0]
	s.next = 0
	s.needsSequencer, s.blocking, s.route = false, false, route{}
}

// rewriteRefusedReplies replaces the replies of a batch that wrote nothing to the log. Writes get
// the refusal, and reads run again on committed state. Replies that concern only the connection are
// kept.
func (s *Session) rewriteRefusedReplies(refusal *resp.Error) {
	refusal = s.clientRefusal(refusal)
	s.mode, s.refusal = modeRefused, refusal
	s.rewriteReplies(func(e *batchEntry) {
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

// readOnlyVariant returns the read-only command that can run e, if e is a script that declares that
// it does not write. Otherwise it returns nil.
func (s *Session) readOnlyVariant(e *batchEntry) *commands.Command {
	if e.cmd.Group != "scripting" || !e.cmd.Has(commands.Write) || s.OpenView(false) != nil {
		return nil
	}
	s.call.Cmd, s.call.Args = e.cmd, e.args
	defer func() { s.call.View = nil }()
	return s.call.ReadOnlyVariant()
}

// Replies for an unknown outcome (R13). They must not begin with a code that clients retry
// automatically. This matters most for the first reply, because some clients retry a whole pipeline
// if its first reply is retryable.
const (
	unknownWrite = "UNKNOWN the outcome of this write is unknown: it may or may not have been applied"
	unknownRead  = "UNKNOWN this command was evaluated together with a write whose outcome is unknown"
)

// rewriteUnknownOutcome replaces the replies of a batch whose outcome is unknown (R13).
func (s *Session) rewriteUnknownOutcome() {
	if s.relayed {
		s.served.ForgetRecords()
	}
	if k := s.pushes.subscriber; k != nil {
		s.srv.tracking.ForgetWriter(k)
	}
	s.rewriteReplies(func(e *batchEntry) {
		if e.effects {
			s.out.Error(unknownWrite)
			return
		}
		s.out.Error(unknownRead)
	})
}

// rewriteReplies regenerates the replies of the batch. It calls again for each executed command
// whose reply is no longer valid, and then executes the commands that have not run.
func (s *Session) rewriteReplies(again func(*batchEntry)) {
	s.published = nil // do not announce uncommitted writes
	replies := append([]byte(nil), s.out.Bytes()[s.base:]...)
	s.out.Truncate(s.base)
	evaluated, db := s.next, s.db
	if !s.evaluated {
		evaluated = 0
	}
	s.readClocks()
	for i := range s.batch[:evaluated] {
		e := &s.batch[i]
		from := s.out.Len()
		s.call.DB = db
		if e.local { // a SELECT inside an unsuccessful transaction has no effect
			db = e.db
		}
		switch {
		case e.quiet:
		case e.local:
			s.out.Raw(replies[e.from-s.base : e.to-s.base])
		default:
			e.scriptError = false
			again(e)
			s.closing = s.closing || e.changesConn
		}
		e.from, e.to = from, s.out.Len()
		s.blockWrites(e)
	}
	s.call.DB = db
	for s.next = evaluated; s.next < len(s.batch) && !s.closing; {
		e := &s.batch[s.next]
		s.next++
		s.runCommand(e)
	}
}
