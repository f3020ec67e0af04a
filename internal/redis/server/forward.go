package server

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/link"
	"repld/internal/redis/resp"
)

// ErrNotSent is returned by the Write of a link for a request that the active will never have whole, and so does not execute. It is an error of its own because
// others, net.ErrClosed too, may come from below, for bytes that arrive.
var ErrNotSent = errors.New("the link is closed: not all was sent")

// forwarding is the part of a session that belongs to commands which the active executes, while this node is a standby. Connection state (protocol, name, the
// queue of MULTI) stays here; the active only ever sees whole commands and whole transactions, and the keys of WATCH.
//
// A command is sent again only if the active said that it did not execute it, or cannot have had it whole, or if it only reads. One whose answer does not come is
// answered -UNKNOWN (R13).
type forwarding struct {
	link    *link.Link // held over several batches while keys are watched there
	watches bool       // keys are watched on link
	lost    bool       // they were, on a link that is gone: the next EXEC answers that a key may have changed
}

// parkRetry is how often an active is looked for, besides when roles change.
const parkRetry = 5 * time.Millisecond

// forwards reports whether the session's commands go to the active while this node is a standby, so that the connection may stay.
func (s *Session) forwards() bool { return s.srv.opts.Forward != nil && s.info.Unix }

// mustForward reports whether the batch in progress has to be executed by another node.
func (s *Session) mustForward() bool {
	if !s.forwards() || s.srv.opts.Forward.Active() {
		return false
	}
	for i := range s.batch[s.next:] {
		if e := &s.batch[s.next+i]; e.cmd != nil && (e.cmd.Has(commands.Read|commands.Write|commands.Sequence|commands.ByActive) || e.cmd.Name == "exec" || e.cmd.IsWait()) {
			return true
		}
	}
	return false
}

// remote reports whether e is executed by the active, given the session's state before it.
func (s *Session) remote(e *entry) bool {
	if e.cmd == nil || s.reject(e) != "" {
		return false
	}
	if e.cmd.Name == "exec" {
		return s.tx.open && !s.tx.dirty && !s.tx.watching && !s.fwd.lost
	}
	return !s.tx.open && (e.cmd.Has(commands.Read|commands.Write|commands.Sequence|commands.ByActive) || e.cmd.IsWait())
}

// readable opens a view for a batch that only reads, if its commands could be forwarded: an error then means that this node has just ceased to be the active.
func (s *Session) readable() bool {
	if !s.forwards() || s.next > 0 {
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

// park keeps a batch of which nothing was executed here, so that it is forwarded next.
func (s *Session) park(refusal *resp.Error) bool {
	if !s.forwards() || s.evaluated || refusal.Code != "READONLY" || s.srv.opts.Forward.Active() {
		return false
	}
	s.call.statusValid = false
	return true
}

// runRemote executes the batch with the active's help. It returns before the end of the batch if this node has become the active meanwhile.
func (s *Session) runRemote(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.info.Kicked, cancel)()
	s.mode = modeView
	s.begin()
	for s.next < len(s.batch) && !s.closing {
		e := &s.batch[s.next]
		if !s.remote(e) {
			s.next++
			s.runLocal(e)
			continue
		}
		end := s.next + 1
		for e.cmd.Name != "exec" && end < len(s.batch) && s.remote(&s.batch[end]) && s.batch[end].cmd.Name != "exec" {
			if s.barred != nil && s.batch[end].cmd.Has(commands.Write) != e.cmd.Has(commands.Write) {
				break // reads go on
			}
			end++
		}
		if s.forwardRun(ctx, end, s.pops()) {
			s.handBack()
			return
		}
		if s.out.Len() > commands.PieceBytes {
			s.endBatch() // the client takes these first
		}
	}
	s.finish()
}

// runLocal executes a command of which the active need not know: it concerns the connection, queues for EXEC, or ends a transaction.
func (s *Session) runLocal(e *entry) {
	if e.cmd != nil && e.cmd.Name == "exec" && s.tx.open && !s.tx.dirty && s.reject(e) == "" {
		// Keys are watched on a node that is not the active any more, this one or another: EXEC answers as if one had changed.
		s.answer(e, nil, func() { s.out.NullArray() })
		s.tx.discard(s)
		return
	}
	s.run(e)
}

// handBack leaves the rest of the batch to be executed here.
func (s *Session) handBack() {
	s.endBatch()
	s.dropLink()
}

// forwardRun has the active execute the commands up to end, which are all remote, and answers each. It reports true, with next at the first that is not
// answered, if this node has become the active. It returns early when there is much to send to the client. pops says that it is one command that waits.
func (s *Session) forwardRun(ctx context.Context, end int, pops bool) (here bool) {
	wait, cancel := context.WithTimeout(ctx, s.srv.opts.ForwardWait)
	defer cancel()
	began := time.Now()
	s.parked.remote.Store(pops)
	defer s.parked.remote.Store(false)
	var last *resp.Error
	for s.next < end && s.out.Len() <= commands.PieceBytes {
		changed := s.srv.opts.Forward.Changed()
		if s.srv.opts.Forward.Active() {
			return true
		}
		l, err := s.getLink(wait, changed)
		if err == nil && s.barred != nil && !s.onlyReads(end) {
			s.keepOrReturn(l)
			s.failRest(end, s.barred.Error(), s.barred.Error())
			s.closing = true
			return false
		}
		if err == nil && !l.Databases() && (s.elsewhere(end) || s.cannotAsk(l, end)) {
			s.keepOrReturn(l)
			s.failRest(end, errOldActive, errOldActive)
			return false
		}
		if err == nil {
			var refusal *resp.Error
			refusal, err = s.exchange(ctx, l, end)
			switch {
			case err == nil && refusal == nil:
				s.keepOrReturn(l)
				continue
			case err == nil:
				last = refusal
				s.breakLink(l)
			case errors.Is(err, ErrNotSent):
				s.breakLink(l) // sent again
			case s.repeatable(end), pops:
				s.breakLink(l)
				s.doubt(end)
			default:
				s.breakLink(l)
				s.unknownRest(end, err)
				return false
			}
			if s.lostWatch(end) {
				return false
			}
			if pops {
				return s.popAgain(ctx, began, changed) && s.forwardRun(ctx, end, false)
			}
		}
		retry := time.NewTimer(parkRetry)
		select {
		case <-changed:
		case <-retry.C:
		case <-wait.Done():
			s.giveUp(end, last)
			return false
		}
		retry.Stop()
	}
	return false
}

// popAgain prepares a command that waited on an active, which is none any more, to wait for the rest of its time on the next one. ask says that its time is over, but
// it may have popped something: "nothing" would lose that.
func (s *Session) popAgain(ctx context.Context, began time.Time, changed <-chan struct{}) (ask bool) {
	e := &s.batch[s.next]
	var over bool
	if e.args, over = e.cmd.Shorten(e.args, time.Since(began)); over {
		if !e.doubted {
			s.answer(e, nil, s.out.NullArray)
			s.next++
		}
		return e.doubted
	}
	retry := time.NewTimer(parkRetry)
	defer retry.Stop()
	select {
	case <-changed:
	case <-retry.C:
	case <-ctx.Done():
	}
	return false
}

// lostWatch answers an EXEC whose watched keys were on a link that is gone: nothing of it was executed.
func (s *Session) lostWatch(end int) bool {
	if !s.fwd.lost || s.batch[s.next].cmd.Name != "exec" {
		return false
	}
	s.answer(&s.batch[s.next], nil, func() { s.out.NullArray() })
	s.tx.discard(s)
	s.next++
	return true
}

// repeatable reports whether the commands up to end may be sent again: each only reads, or has an id.
func (s *Session) repeatable(end int) bool {
	for i := s.next; i < end; i++ {
		e := &s.batch[i]
		once := e.cmd.Has(commands.Write | commands.NotTwice)
		if e.cmd.Name == "exec" {
			once = slices.ContainsFunc(s.tx.queued, func(q queuedCommand) bool { return q.cmd.Has(commands.Write | commands.NotTwice) })
		}
		if once && e.id == nil {
			return false
		}
	}
	return true
}

const errOldActive = "ERR the active runs a program that knows no databases but 0. Nothing was done"

// elsewhere reports whether the commands up to end are about other databases than 0.
func (s *Session) elsewhere(end int) bool {
	if s.call.DB != 0 {
		return true
	}
	_, chooses := s.tx.chosen()
	return chooses && s.batch[end-1].cmd.Name == "exec"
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

// giveUp refuses what was not executed: no active was found in time.
func (s *Session) giveUp(end int, last *resp.Error) {
	if last == nil {
		st := s.call.status()
		last = backend.ReadOnly(st.Epoch, st.Active)
	}
	if last.Code == "MASTERDOWN" || last.Code == "LOADING" {
		s.failRest(end, last.Error(), last.Error())
		return
	}
	s.failRest(end, last.Error(), backend.MasterDown().Error())
}

// unknownRest answers the commands up to end, whose outcome nobody can tell (R13). A command that pops loses its connection instead: see unpark.
func (s *Session) unknownRest(end int, why error) {
	s.last = link.Place{LSN: unknownPlace}
	s.srv.stats.Unknown.Add(1)
	s.srv.opts.Logger.Warn("forwarded write outcome unknown", "client", s.info.ID, "error", why)
	if s.pops() {
		s.next, s.closing = end, true
		return
	}
	s.answerRest(end, unknownWrite, unknownRead)
}

// failRest refuses the commands up to end, unless an earlier attempt may have executed them.
func (s *Session) failRest(end int, write, read string) {
	if doubted(s.batch[s.next:end]) {
		s.unknownRest(end, errors.New(write))
		return
	}
	s.answerRest(end, write, read)
}

func (s *Session) answerRest(end int, write, read string) {
	for ; s.next < end; s.next++ {
		e := &s.batch[s.next]
		text := read
		if e.cmd.Has(commands.Write|commands.NotTwice) || e.cmd.Name == "exec" {
			text = write
		}
		s.answer(e, nil, func() {
			if text == unknownWrite && e.cmd.Has(commands.NotTwice) {
				s.out.Int(0) // a message that nobody is known to have got: publishers expect no more, and some end at an error
				return
			}
			s.out.Error(text)
		})
		if e.cmd.Name == "exec" {
			s.tx.discard(s)
		}
	}
}

// answer writes the reply of e, given or made by write, and accounts for it as run does.
func (s *Session) answer(e *entry, reply []byte, write func()) {
	from := s.out.Begin()
	e.quiet = s.replyOff || s.skipOne
	s.skipOne = false
	s.info.Command(e.cmd)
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
	s.account(e, e.cmd != nil, failed)
}

// exchange sends the commands from next to end and takes the answers of those that were executed. refusal says why the others were not.
func (s *Session) exchange(ctx context.Context, l *link.Link, end int) (refusal *resp.Error, err error) {
	defer context.AfterFunc(ctx, l.Cut)()
	s.rememberRemote(end)
	if err := s.send(l, end); err != nil {
		return nil, err
	}
	head, err := l.ReceiveHead()
	if err != nil {
		return nil, err
	}
	s.tookPlace(head.Last)
	at := 0
	for s.next < end {
		e := &s.batch[s.next]
		n := s.wireCommands(e)
		if at+n > len(head.Lengths) {
			break
		}
		reply, err := l.ReceiveReplies(head.Lengths[at:at+n], s.srv.opts.MaxOutputBytes)
		if err != nil {
			return nil, err
		}
		at += n
		s.answer(e, reply, nil)
		switch {
		case e.cmd.Name == "exec":
			if db, ok := s.tx.chosen(); ok && reply[0] == '*' && string(reply[:2]) != "*-" {
				s.call.DB = db
			}
			s.fwd.link, s.fwd.watches = nil, false // the active has forgotten the keys: the link is as any other
			s.tx.discard(s)
		case e.cmd.Has(commands.Sequence) && len(reply) > 0 && reply[0] == '+':
			s.fwd.watches = true
		}
		s.next++
	}
	if head.Refusal == "" {
		if s.next < end {
			return nil, errors.New("the active answered too few commands")
		}
		return nil, nil
	}
	// What was begun and not finished, the first commands of a transaction, had no effects.
	if _, err := l.ReceiveReplies(head.Lengths[at:], s.srv.opts.MaxOutputBytes); err != nil {
		return nil, err
	}
	code, text, _ := strings.Cut(head.Refusal, " ")
	return &resp.Error{Code: code, Message: text}, nil
}

// wireCommands is how many commands go over the link for e.
func (s *Session) wireCommands(e *entry) int {
	if e.cmd.Name == "exec" {
		return len(s.tx.queued) + 2
	}
	return 1
}
