package server

import (
	"bytes"
	"crypto/rand"
	"errors"
	"slices"
	"strings"

	"repld/internal/kv"
	"repld/internal/redis/commands"
	"repld/internal/redis/link"
	"repld/internal/redis/resp"
)

// What is executed once has an id, and its reply is kept under the id in the same record as its effects: after any crash or change of the active both are there or neither, and a repetition either finds the
// reply or is the first to be executed. Clients give ids with REPLD.ONCE, a standby gives them to what it forwards.

// forwardedID begins the ids that standbys give, forwardedKept is for how many milliseconds their replies are kept.
const (
	forwardedID   = "forwarded-"
	forwardedKept = 60000
)

// needsID reports whether the active executes e by an id, so that it can be asked again if the link breaks, and so can this node if it is the next active. Job queues are made of commands that pop, scripts and
// transactions, and take an unknown outcome for a job that failed, or end. Other writes are spared the cost. Watched keys are forgotten with the link: that transaction cannot be sent again.
func (s *Session) needsID(l *link.Link, e *entry) bool {
	if e.cmd.Name == "exec" {
		return s.tx.writes && !s.fwd.watches && l.Databases() // an older active knows no such id
	}
	return e.cmd.Has(commands.Write) && (e.waits || e.cmd.Group == "scripting") && e.cmd.Name != "repld.once"
}

// sendable is how a command is sent over l.
func (s *Session) sendable(l *link.Link, e *entry) [][]byte {
	if !s.needsID(l, e) {
		e.id = nil // of an attempt that was refused: without it the command is not sent again
		return e.args
	}
	if e.id == nil {
		e.id = []byte(forwardedID + rand.Text())
	}
	return append([][]byte{[]byte("REPLD.ONCE"), e.id, []byte(resp.FormatInt(forwardedKept))}, e.args...)
}

// doubt notes that the commands up to end were sent and not answered.
func (s *Session) doubt(end int) {
	for i := s.next; i < end; i++ {
		s.batch[i].doubted = s.batch[i].id != nil
	}
}

// doubted reports whether one of the commands may have been executed: only its id can tell.
func doubted(list []entry) bool {
	return slices.ContainsFunc(list, func(e entry) bool { return e.doubted })
}

// cannotAsk reports whether a command up to end may have been executed, and the active at l would not know its id.
func (s *Session) cannotAsk(l *link.Link, end int) bool {
	return slices.ContainsFunc(s.batch[s.next:end], func(e entry) bool { return e.doubted && !s.needsID(l, &e) })
}

// cutID takes off what sendable has put before a command.
func cutID(args [][]byte) (command [][]byte, id []byte) {
	if len(args) < 4 || !bytes.HasPrefix(args[1], []byte(forwardedID)) || !strings.EqualFold(string(args[0]), "repld.once") {
		return args, nil
	}
	return args[3:], args[1]
}

// performOnce executes a command that a standby has forwarded, on that node or the next active.
func (s *Session) performOnce(e *entry) error {
	err := s.call.once(e.id, forwardedKept, e.cmd, e.args, s.perform)
	if db, ok := s.tx.chosen(); ok && err == nil {
		s.call.DB = db // by a transaction, which may only have been answered again
	}
	return err
}

// once executes what do does, unless that was done by this id before: then it answers the same again.
func (c *call) once(id []byte, ttl int64, cmd *commands.Command, args [][]byte, do func() error) error {
	hash := onceHash(cmd, args) + uint64(c.DB) // in another database it is another command
	kept, ok, err := c.Txn.Result(id)
	if err != nil {
		return err
	}
	if ok {
		return c.replay(kept, hash)
	}
	from := c.W.Len()
	if err = do(); err != nil && !errors.Is(err, commands.ErrReplied) {
		return err // the record is aborted
	}
	reply, forwarded := c.W.Bytes()[from:], bytes.HasPrefix(id, []byte(forwardedID))
	switch {
	case c.W.Overflow():
		return c.TooLong()
	case len(reply) == 0:
		return err // it waits
	case (reply[0] == '-' || forwarded) && !c.Txn.Changed():
		return err // nothing happened: a repetition may try again
	case len(reply)+1 <= kv.MaxReplyBytes:
	case cmd.Has(commands.Waits):
		return err // not kept: else a large job would stay in its queue for ever
	case forwarded:
		reply = nil // a repetition is told that the outcome is unknown
	default:
		return resp.Errorf("ERR", "a reply of %d bytes cannot be kept for an id: at most %d. Nothing was written", len(reply), kv.MaxReplyBytes-1)
	}
	return c.Txn.PutResult(id, kv.Result{ExpireAt: c.NowMs + ttl, Hash: hash, Reply: append([]byte{byte(c.W.Proto())}, reply...)})
}

// replay answers what the first execution was answered.
func (c *call) replay(kept kv.Result, hash uint64) error {
	switch {
	case kept.Hash != hash:
		return c.Fail("ERR this id belongs to another command")
	case len(kept.Reply) == 0:
		return resp.Errorf("ERR", "the result of this id cannot be read")
	case len(kept.Reply) == 1:
		return c.Fail(unknownWrite)
	case int(kept.Reply[0]) != c.W.Proto() && kept.Reply[1] != ':' && kept.Reply[1] != '+' && kept.Reply[1] != '$':
		return c.Fail("ERR the result of this id was answered with RESP" + resp.FormatInt(int64(kept.Reply[0])) + ": ask with that protocol")
	}
	c.W.Raw(kept.Reply[1:])
	return nil
}
