package server

import (
	"context"
	"errors"

	"repld/internal/redis/acl"
	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/ending"
	"repld/internal/redis/feed"
	"repld/wal"
)

// XREAD on repld:log reads the change feed from this node's log, whatever the node's role. See
// docs/reference/change-feed.md.

// initFeed sets up the change feed if the Backend has a log. Feed reads use their own Command,
// because they neither read the state nor block on a key.
func (s *Server) initFeed() {
	source, ok := s.opts.Backend.(feed.Source)
	if !ok {
		return
	}
	s.feed = feed.New(source)
	s.xread = s.shared.Table.ByName["xread"]
	s.feedCmd = commands.Command{
		Name: "xread", Full: "xread", Arity: -4, Group: "stream", Do: withSession(cmdReadFeed),
		Flags: commands.NoScript | commands.NoMulti | commands.Stale | commands.SkipSlowlog | commands.Blocking | commands.Unbatched,
	}
}

const errForeignFeedID = "ERR this id is not from this group. After a reshard, read the old feed to its end, " +
	"which names the id at which to continue"

// commandFor returns the command of the change feed if args read that, and otherwise cmd.
func (s *Server) commandFor(cmd *commands.Command, args [][]byte) *commands.Command {
	if cmd == s.xread && cmd != nil && feed.IsFeedRead(args) {
		return &s.feedCmd
	}
	return cmd
}

// DenyReason implements [acl.Host].
func (h commandHost) DenyReason(u *acl.User, cmd *commands.Command, args [][]byte) (text string) {
	srv := h.s.srv
	cmd = srv.commandFor(cmd, args)
	if u != nil {
		text = u.DenyReason(srv.shared.Table, cmd, args)
	}
	if text == "" && cmd == &srv.feedCmd {
		return srv.refusesHistory(u)
	}
	return text
}

// refusesHistory returns why u, who is nil if unrestricted, may not read the change feed, or "".
func (s *Server) refusesHistory(u *acl.User) string {
	const fact = "NOPERM the change feed has deleted values, so it needs a right of its own: "
	switch {
	case u == nil && s.opts.NoDefaultHistory:
		return fact + "restart the node with the variable REPLD_CLIENT_DEFAULT_HISTORY=true"
	case u == nil || u.MayReadHistory():
		return ""
	}
	return fact + u.HowToGrant(acl.HistoryRule)
}

// cmdReadFeed implements XREAD on the change feed.
func cmdReadFeed(c *call) error {
	if text := c.s.srv.refusesHistory(c.s.identity.user); text != "" {
		c.s.identity.logEvent(acl.Event{
			Reason: acl.ReasonKey, Object: commands.FeedName, Context: aclContext(false), User: c.s.identity.name(),
		})
		return c.Fail(text)
	}
	q := feed.Query{Database: c.DB}
	if u := c.s.identity.user; u != nil {
		q.Allowed = func(key []byte) bool { return u.MayAccessKey(key, true, false) }
	}
	name, err := feed.ParseQuery(&c.Call, &q)
	if err != nil {
		return err
	}
	if c.s.srv.opts.Backend.Active() && c.s.srv.feed.IsAheadInLastEpoch(q.After) {
		return c.Fail(errForeignFeedID)
	}
	if feedHasEnded(c.s.router.route.gate) {
		return c.readRestOfFeed(name, q)
	}
	c.s.srv.watchIsolation()
	ctx := c.s.end.Context()
	if q.Block {
		w, waiting, cancel := c.s.blocker.newWait(waitForFeed)
		defer cancel()
		defer c.s.blocker.markUnblocked()
		ctx = waiting
		q.OnStart = func(after feed.ID) {
			q.After, q.Now = after, false
			// Not earlier: a write made after the reader shows as blocked must reach it.
			c.s.blocker.markBlocked(w)
			if feedHasEnded(c.s.srv.gate()) { // dismissListeners may have found no wait
				w.interrupt(errGateClosed)
			}
		}
	}
	changes, err := c.s.srv.feed.Read(ctx, q)
	switch context.Cause(ctx) {
	case errUnblocked:
		return c.Fail(unblockedReply)
	case errCutOff:
		return errCutOff
	case errGateClosed:
		return c.readRestOfFeed(name, q)
	case errBlockTimeout:
		err = nil
	}
	return c.replyChanges(name, changes, err)
}

// readRestOfFeed answers a reader behind a gate, which has no new changes to wait for.
func (c *call) readRestOfFeed(name []byte, q feed.Query) error {
	gate := c.s.srv.gate() // first, so that the read sees all changes that precede it
	q.Block, q.OnStart = false, nil
	changes, err := c.s.srv.feed.Read(c.s.end.Context(), q)
	switch {
	case len(changes) > 0 || err != nil || gate == nil:
		return c.replyChanges(name, changes, err)
	case feedHasEnded(gate):
		return c.Fail(commands.SingleLine("ERR " + gate.FeedEnd))
	}
	return c.Fail(gateError(gate).text)
}

func (c *call) replyChanges(name []byte, changes []feed.Change, err error) error {
	var lost *feed.ChangesLostError
	switch {
	case len(changes) > 0 && !c.s.identity.awaitConfirmed():
		c.s.end.Record(ending.LoginInvalid)
		return errNoUserLease
	case errors.As(err, &lost):
		return c.Fail(lost.Error())
	case errors.Is(err, feed.ErrLoading):
		return backend.LoadingError()
	case errors.Is(err, context.Canceled): // the client disconnected or is being disconnected
		c.s.end.Record(ending.Abandoned)
		return c.Fail("ERR this connection is closed. Continue from the last id, here or on another node")
	case err != nil:
		return err
	case len(changes) == 0 && c.s.srv.contact.feedStale.Load():
		return errCutOff
	case len(changes) == 0:
		c.W.NullArray()
		return nil
	}
	feed.WriteXReadReply(c.W, name, changes)
	return nil
}

// cmdPosition implements REPLD.POSITION.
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
		p.Epoch = c.s.submission.epoch
	}
	c.W.BulkString(feed.IDAfter(p).String())
	return nil
}
