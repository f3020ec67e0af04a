package server

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strconv"

	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/feed"
	"repld/internal/redis/resp"
	"repld/wal"
)

// XREAD of repld:log reads the log, on this node, whatever its role: docs/operating/change-feed.md.

// tellChanges prepares that, if the Backend has a log. The command has its own row, because it neither reads the state nor waits for a key.
func (s *Server) tellChanges() {
	source, ok := s.opts.Backend.(feed.Source)
	if !ok {
		return
	}
	s.feed = feed.New(source)
	s.xread = s.home.Table.ByName["xread"]
	s.follow = commands.Command{
		Name: "xread", Full: "xread", Arity: -4, Group: "stream", Do: own(cmdFollow),
		Flags: commands.NoScript | commands.NoMulti | commands.Stale | commands.SkipSlowlog | commands.Blocking | commands.Alone,
	}
}

// Feed tells the changes of the group; nil if there is no log.
func (s *Server) Feed() *feed.Feed { return s.feed }

// readsFeed reports whether XREAD names the stream of changes.
func readsFeed(args [][]byte) bool {
	i := slices.IndexFunc(args, func(a []byte) bool { return commands.EqualFold(a, "streams") })
	return i > 0 && slices.ContainsFunc(args[i:], commands.IsFeed)
}

// follows reports whether the session's command follows the log.
func (s *Session) follows() bool { return len(s.batch) == 1 && s.batch[0].cmd == &s.srv.follow }

const errFeedAlone = "ERR " + commands.FeedName + " is read alone: XREAD [COUNT n] [BLOCK ms] STREAMS " + commands.FeedName + ":PATTERN ID"

// cmdFollow is XREAD of the stream of changes.
func cmdFollow(c *call) error {
	q := feed.Query{Database: c.DB}
	if u := c.s.user; u != nil {
		q.May = func(key []byte) bool { return u.MayKey(key, true, false) }
	}
	i := 1
	for ; i < len(c.Args) && !c.Is(i, "streams"); i += 2 {
		var err error
		switch {
		case i+1 == len(c.Args):
			return c.Fail(commands.SyntaxError)
		case c.Is(i, "count"):
			var n int64
			n, err = c.IntArg(i + 1)
			q.Count = int(min(max(n, 0), 1<<30))
		case c.Is(i, "block"):
			q.Block = true
			q.Timeout, err = c.timeoutArg(i + 1)
		default:
			return c.Fail(commands.SyntaxError)
		}
		if err != nil {
			return err
		}
	}
	if len(c.Args) != i+3 {
		return c.Fail(errFeedAlone)
	}
	name, id := c.Args[i+1], c.Args[i+2]
	if !feedName(&q, name) {
		return c.Fail("ERR no such database: " + commands.FeedName + "@0 to @15, or @* for all")
	}
	if q.Now = string(id) == "$"; !q.Now {
		var ok bool
		if q.After, ok = feed.ParseID(string(id)); !ok {
			return c.Fail("ERR Invalid stream ID specified as stream command argument")
		}
	}
	ctx, cancel := context.WithCancelCause(c.s.info.kicked)
	defer cancel(nil)
	if q.Block {
		c.s.parked.follows.Store(&cancel)
		defer c.s.parked.follows.Store(nil)
	}
	changes, err := c.s.srv.feed.Read(ctx, q)
	switch context.Cause(ctx) {
	case errUnblocked:
		return c.Fail(unblocked)
	case errTimeOver:
		err = nil
	}
	return c.answerChanges(name, changes, err)
}

// feedName reads what stands behind repld:log: the database and the pattern.
func feedName(q *feed.Query, name []byte) bool {
	db, pattern, some := bytes.Cut(name[len(commands.FeedName):], []byte{':'})
	if some {
		q.Pattern = pattern
	}
	if len(db) == 0 {
		return true
	}
	if string(db) == "@*" {
		q.Database = feed.AllDatabases
		return true
	}
	var ok bool
	q.Database, ok = commands.Database(db[1:])
	return ok
}

func (c *call) answerChanges(name []byte, changes []feed.Change, err error) error {
	var lost *feed.LostError
	switch {
	case errors.As(err, &lost):
		return c.Fail(lost.Error())
	case errors.Is(err, feed.ErrLoading):
		return backend.Loading()
	case errors.Is(err, context.Canceled): // the client has gone, or is to go
		c.s.closing = true
		return c.Fail("ERR this connection is closed. Go on from the last id, here or on another node")
	case err != nil:
		return err
	case len(changes) == 0:
		c.W.NullArray()
		return nil
	}
	if c.W.Proto() == 2 {
		c.W.Array(1)
		c.W.Array(2)
	} else {
		c.W.Map(1)
	}
	c.W.Bulk(name)
	c.W.Array(len(changes))
	for i := range changes {
		answerChange(c.W, &changes[i])
	}
	return nil
}

// answerChange writes an entry of the stream. No name stands in it twice: most clients make a map of it.
func answerChange(w *resp.Writer, c *feed.Change) {
	w.Array(2)
	w.BulkString(c.ID.String())
	at, n := w.Len(), 0
	text := func(name, value string) {
		w.BulkString(name)
		w.BulkString(value)
		n += 2
	}
	number := func(name string, value int64) { text(name, strconv.FormatInt(value, 10)) }
	element := func(sign byte, name, value []byte) {
		w.BulkHead(1 + len(name))
		w.Raw([]byte{sign})
		w.Raw(name)
		w.Raw([]byte("\r\n"))
		w.Bulk(value)
		n += 2
	}
	text("op", string(c.Op))
	if c.Op != feed.OpMark {
		number("db", int64(c.Database))
	}
	if c.Op == feed.OpSwap {
		number("with", int64(c.With))
	}
	if c.Key != nil {
		w.BulkString("key")
		w.Bulk(c.Key)
		n += 2
	}
	if c.Type != 0 {
		text("type", c.Type.String())
	}
	if c.Tells() {
		w.BulkString("value")
		w.Bulk(c.Value)
		n += 2
	}
	if c.Expires {
		number("expires_ms", c.ExpireAt)
	}
	number("time_ms", c.TimeMs)
	if c.Omitted != "" {
		text("omitted", c.Omitted)
	}
	for i := range c.Elements {
		e := &c.Elements[i]
		if e.Gone {
			element('-', e.Name, nil)
			continue
		}
		element('+', e.Name, e.Value)
		if e.Until != 0 {
			element('~', e.Name, strconv.AppendInt(nil, e.Until, 10))
		}
	}
	w.InsertArray(at, n)
}

// cmdPosition is REPLD.POSITION.
func cmdPosition(c *call) error {
	view, ok := c.View.(interface{ Position() (wal.Position, error) })
	if !ok {
		return c.Fail("ERR this server has no log")
	}
	p, err := view.Position()
	if err != nil {
		return err
	}
	if p.Epoch == 0 {
		p.Epoch = c.s.epoch
	}
	c.W.BulkString(feed.After(p).String())
	return nil
}
