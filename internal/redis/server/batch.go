package server

import (
	"errors"
	"log/slog"
	"slices"

	"repld/internal/redis/commands"
	"repld/internal/redis/feed"
	"repld/internal/redis/resp"
)

// collect takes the next batch from the reader: commands as long as there are complete ones, the limits allow and none
// must stand alone; and decides how the batch is executed.
func (s *Session) collect() {
	s.trim()
	limit, size := s.srv.opts.MaxBatch, 0
	if !s.authed {
		limit = 1 // the answer to AUTH decides how the next request is read
	}
	// What MULTI and EXEC will do is followed here, so that the decision is made before anything is executed.
	open, writes := s.tx.open, s.tx.writes
	for len(s.batch) < limit && size < batchBytes {
		e, ok := s.nextEntry()
		if !ok {
			return
		}
		if e.cmd != nil && (e.waits || e.cmd.Has(commands.Alone)) && (!open || e.cmd.Has(commands.Control)) {
			if len(s.batch) > 0 {
				s.held = slices.Insert(s.held, 0, e)
				return
			}
			s.batch = append(s.batch, e)
			s.sequencer = e.waits
			s.blocking = e.cmd.Has(commands.Blocking) && e.cmd.ArityOK(len(e.args)) && s.authed
			return
		}
		s.batch = append(s.batch, e)
		size += e.size
		if e.cmd == nil || !e.cmd.ArityOK(len(e.args)) {
			if e.cmd != nil && e.cmd.Name == "exec" {
				open, writes = false, false // a wrong EXEC gives the transaction up
			}
			continue
		}
		switch {
		case e.cmd.Has(commands.Control):
			switch e.cmd.Name {
			case "multi":
				open = open || s.reject(&e) == ""
			case "exec":
				s.sequencer = s.sequencer || open && (writes || s.tx.watching)
				open, writes = false, false
			case "discard":
				open, writes = false, false
			case "watch":
				s.sequencer = s.sequencer || !open
			}
		case open:
			writes = writes || e.cmd.Has(commands.Write)
		default:
			s.sequencer = s.sequencer || e.cmd.Has(commands.Write)
		}
	}
}

// endBatch leaves the commands that were not begun to the next batch, so that how they are executed is decided anew.
func (s *Session) endBatch() {
	if s.next < len(s.batch) {
		s.held = append(slices.Clone(s.batch[s.next:]), s.held...)
		s.batch = s.batch[:s.next]
	}
}

// nextEntry is the next command held back from a previous batch, or of the reader.
func (s *Session) nextEntry() (entry, bool) {
	if len(s.held) > 0 {
		e := s.held[0]
		s.held = s.held[1:]
		return e, true
	}
	if s.protoErr != nil {
		return entry{}, false
	}
	args, err := s.in.Next()
	if err != nil {
		s.protoErr = err
		return entry{}, false
	}
	if args == nil {
		return entry{}, false
	}
	var id []byte
	if s.relayed && s.served == nil {
		args, id = cutID(args)
	}
	cmd, container := s.lookup(args)
	if cmd == nil && resp.FromHTTP(args[0]) {
		s.protoErr = errHTTP
		return entry{}, false
	}
	if cmd == s.srv.xread && cmd != nil && feed.Named(args) {
		cmd = &s.srv.follow
	}
	e := entry{cmd: cmd, container: container, args: args, id: id}
	if s.served != nil {
		e.index = s.served.parsed
		s.served.parsed++
	}
	for _, a := range args {
		e.size += len(a)
	}
	e.waits = s.mayWait(cmd, args)
	return e, true
}

// lookup is Table.Lookup. Most clients send the same command again.
func (s *Session) lookup(args [][]byte) (cmd, container *commands.Command) {
	if s.usual != nil && commands.EqualFold(args[0], s.usual.Name) {
		return s.usual, nil
	}
	cmd, container = s.srv.home.Table.Lookup(args)
	if cmd != nil && cmd.Full == cmd.Name && len(cmd.Subs) == 0 {
		s.usual = cmd
	}
	return cmd, container
}

// mayWait reports whether a command may wait for a key to have something, by itself or inside REPLD.ONCE.
func (s *Session) mayWait(cmd *commands.Command, args [][]byte) bool {
	if cmd == nil || !cmd.ArityOK(len(args)) {
		return false
	}
	if cmd.Name == "repld.once" {
		inner, _ := s.srv.home.Table.Lookup(args[3:])
		return inner != nil && inner.TimeoutAt(args[3:]) > 0
	}
	return cmd.TimeoutAt(args) > 0
}

// errHTTP ends a connection without an answer.
var errHTTP = errors.New("an HTTP request")

// spoilt ends a connection whose requests cannot be read on.
func (s *Session) spoilt() State {
	s.srv.stats.ProtocolErrors.Add(1)
	if s.protoErr == errHTTP {
		s.srv.opts.Notes.Say(s.host(), "client disconnected: it sent an HTTP request, possibly a cross-protocol attack from a web page", slog.String("from", s.host()))
	} else {
		s.out.Error("ERR " + s.protoErr.Error())
	}
	s.closing = true
	return Closing
}

// trim forgets the previous batch.
func (s *Session) trim() {
	if cap(s.batch) > keepBatchLen {
		s.batch = nil
	}
	if cap(s.call.Scratch) > keepScratch {
		s.call.Scratch = nil
	}
	if len(s.held) == 0 {
		s.held = nil
	}
	if s.heavy && len(s.held) == 0 {
		clear(s.batch[:cap(s.batch)]) // the memory of large arguments is free at once, not with the next commands
		s.call.Args, s.current, s.heavy = nil, nil, false
		s.in.Release()
	}
	s.batch = s.batch[:0]
	s.next = 0
	s.sequencer, s.blocking = false, false
}

// rewriteRefused replaces the replies of a batch of which nothing reached the log: writes are answered with the refusal,
// reads from committed state, and what was said about the connection alone stays.
func (s *Session) rewriteRefused(refusal *resp.Error) {
	s.mode, s.refusal = modeRefused, refusal
	s.rewrite(func(e *entry) {
		if e.cmd.Has(commands.Read) && !e.waits || s.reading(e) != nil { // not by process, which would queue it if the batch went on to begin a transaction
			s.call.Cmd, s.call.Args = e.cmd, e.args
			s.execute(e)
			return
		}
		s.out.Error(refusal.Error())
	})
	s.refusal = nil
}

// reading returns the command by which a script can be run here that says that it only reads, nil if e is none.
func (s *Session) reading(e *entry) *commands.Command {
	if e.cmd.Group != "scripting" || !e.cmd.Has(commands.Write) || s.OpenView(false) != nil {
		return nil
	}
	s.call.Cmd, s.call.Args = e.cmd, e.args
	defer func() { s.call.View = nil }()
	return s.call.Reading()
}

// Answers for R13. None begins with a code that clients retry by themselves, the first reply least of all: some clients
// repeat a whole pipeline when its first reply allows it.
const (
	unknownWrite = "UNKNOWN the outcome of this write is unknown: it may or may not have been applied"
	unknownRead  = "UNKNOWN this command was evaluated together with a write whose outcome is unknown"
)

// rewriteUnknown replaces the replies of a batch that may or may not survive (R13).
func (s *Session) rewriteUnknown() {
	if s.served != nil {
		s.served.written = 0 // the next active may give this LSN to another record
	}
	if k := s.listening.keeper; k != nil {
		s.srv.tracking.Disown(k)
	}
	s.rewrite(func(e *entry) {
		if e.effects {
			s.out.Error(unknownWrite)
			return
		}
		s.out.Error(unknownRead)
	})
}

// rewrite writes the replies of the batch anew: again answers an evaluated command whose reply does not stand; commands
// that were not evaluated are executed now.
func (s *Session) rewrite(again func(*entry)) {
	s.published = nil // they spoke of what has not happened
	replies := append([]byte(nil), s.out.Bytes()[s.base:]...)
	s.out.Truncate(s.base)
	evaluated, db := s.next, s.db
	if !s.evaluated {
		evaluated = 0
	}
	s.begin()
	for i := range s.batch[:evaluated] {
		e := &s.batch[i]
		from := s.out.Len()
		s.call.DB = db
		if e.local { // a transaction whose outcome does not stand has chosen nothing
			db = e.db
		}
		switch {
		case e.quiet:
		case e.local:
			s.out.Raw(replies[e.from-s.base : e.to-s.base])
		default:
			again(e)
		}
		e.from, e.to = from, s.out.Len()
		s.bar(e)
	}
	s.call.DB = db
	for s.next = evaluated; s.next < len(s.batch) && !s.closing; {
		e := &s.batch[s.next]
		s.next++
		s.run(e)
	}
}
