package server

import (
	"errors"
	"strconv"
	"sync/atomic"
	"time"

	"repld/internal/base/membudget"
	"repld/internal/redis/commands"
	"repld/internal/redis/ending"
	"repld/internal/redis/forward"
	"repld/internal/redis/pubsub"
	"repld/internal/redis/resp"
)

// This file has the checks of a node on the links of an agent. The agent is a client, so nothing
// that it sends is trusted (R40).

// agentLink is what the session of an agent's link has beyond that of a standby's.
type agentLink struct {
	stream  *agentStream
	channel *forward.Channel
	// relay is set once the link has made or named a selection. It then runs only the commands of
	// the relay, but in any role.
	relay atomic.Pointer[pubsub.Selection]
	// tracker belongs to the selection that this link has made, and tracked to the request in
	// progress. Both may be nil.
	tracker, tracked *agentTracker
}

var (
	errStampAhead = resp.Errorf("TRYAGAIN", "the stamp of this request is not committed here. Nothing was done")
	errUnnumbered = resp.Errorf(forward.UnnumberedCode, "this request writes, but asks for no saved replies. Nothing was done")

	errSurplusInput = errors.New("forwarded request has more commands than it says")
)

const errLargeAgentRequest = "ERR this request exceeds the limits of the active. Nothing was done: split it"

// newLinkSession returns the session of a link. It has the login and the address of the stream, so
// whatever closes the connections of that user or address closes the link too.
func (a *agentStream) newLinkSession(c *forward.Channel) *Session {
	carrier, srv := a.carrier, a.carrier.srv
	s := newSession(srv, srv.lastID.Add(1), carrier.info.Addr, carrier.info.Laddr, carrier.identity.required)
	s.agent = &agentLink{stream: a, channel: c}
	s.setLogin(carrier.identity.login.Load())
	s.audit.origin.Addr = carrier.info.Addr
	s.info.SetLibrary(agentLinkLibName, "")
	return s
}

// relays reports whether the link belongs to a relay. l may be nil.
func (l *agentLink) relays() bool { return l != nil && l.relay.Load() != nil }

// checkAgentRequest returns why no command of a request may run, or nil.
func (h *linkHandler) checkAgentRequest(r forward.Request) *resp.Error {
	s := h.s
	login, valid := s.identity.currentLogin()
	switch {
	case !valid || !s.agent.stream.carrier.end.Allows(ending.Execute):
		return errUserChanged
	case login != nil && login.User.Replicated && !s.agent.relays() && !h.awaitLease():
		return errNoUserLease
	case r.Stamp > s.srv.opts.Backend.Committed():
		// Its expiry would raise the watermark for all links, for good. A lower stamp than the
		// agent knows of could make a query say that an executed write has not run.
		return errStampAhead
	case r.DB != 0:
		args := [][]byte{[]byte("select"), strconv.AppendInt(nil, int64(r.DB), 10)}
		if text := s.identity.refuses(s.srv.shared.Table.ByName["select"], args); text != "" {
			return resp.Errorf(forward.FinalCode, "%s", text)
		}
	}
	return nil
}

// deniedError ends a request at a command that its login may not run. Its text is the error reply.
type deniedError string

func (e deniedError) Error() string { return string(e) }

// checkPrefixCommand returns an error if e is a MULTI or SELECT that an agent's login may not run.
// The agent answers those itself. After an ordinary error reply, the next commands would run
// outside their transaction, or in another database, and their client would not know.
func (s *Session) checkPrefixCommand(e *batchEntry) error {
	if s.agent == nil || e.cmd == nil || (e.cmd.Name != "multi" && e.cmd.Name != "select") {
		return nil
	}
	text := s.identity.refuses(e.cmd, e.args)
	if text == "" {
		return nil
	}
	s.identity.logDenied(e.cmd, e.args, aclContext(false))
	return deniedError(text)
}

// inputRefusal returns the refusal for an error that has ended the input of an agent's link. The
// agent does not know this node's limits, and would send the request again.
func inputRefusal(err error) string {
	if denied, is := errors.AsType[deniedError](err); is {
		return forward.Final(string(denied))
	}
	return forward.Final("ERR " + err.Error())
}

// agentRejection returns why the link of an agent does not execute e, which is well-formed.
func (s *Session) agentRejection(e *batchEntry) rejection {
	switch name := e.cmd.Full; {
	case name == "repld.listeners", name == "repld.messages", name == "repld.unsent":
		return rejection{} // each subscription is checked when it is reported
	case s.agent.relays():
		return rejection{rejectError, "ERR this link belongs to a relay"}
	case name == "repld.lastids":
		return s.identity.rejectLastIDs(e.args[1:])
	case e.cmd == &s.srv.feedCmd:
		return rejection{rejectError, errFeedOnAgent}
	case subscribes(e.cmd) && !s.tx.open: // only checks the rights
	case agentRouteOf(e.cmd) < routeEither, administers(e):
		return rejection{rejectError, "ERR '" + name + "' is not allowed on the link of an agent"}
	}
	return s.identity.rejection(e)
}

// rejectLastIDs allows REPLD.LASTIDS for the keys that the user may read with XREAD.
func (id *identity) rejectLastIDs(keys [][]byte) rejection {
	args := append([][]byte{[]byte("xread"), []byte("streams")}, keys...)
	for range keys {
		args = append(args, []byte("0"))
	}
	if text := id.refuses(id.srv.shared.Table.ByName["xread"], args); text != "" {
		return rejection{rejectError, text}
	}
	return rejection{}
}

// writesUnnumbered reports whether the batch of an agent would write without saving its reply. That
// agent's release takes the command for a read, and would repeat it after a lost answer.
func (s *Session) writesUnnumbered() bool {
	return s.agent != nil && !s.served.SavesReplies() && (s.tx.writes || s.batch.has(commands.Write))
}

// reserveForAgent waits for the memory of an answer that no command on data has asked for. Unlike a
// standby, an agent may have any number of such answers unread.
func (s *Session) reserveForAgent(size int) error {
	c := &s.memory.output
	err := s.memory.obtain(c, membudget.Need{Bytes: s.memory.outputBytes() + size}, s.presence.Watch)
	c.Set(c.Bytes()) // ends the turn, which must not wait for the agent
	return err
}

// limitAgentInput gives an agent the time that a client has for size bytes of a request.
func (h *linkHandler) limitAgentInput(size int) {
	if o := &h.s.srv.opts; h.s.agent != nil {
		h.setReadDeadline(time.Now().Add(o.PartialTimeout + time.Duration(size/o.MinBytesPerSecond)*time.Second))
	}
}

// receiveFromAgent is [forward.ServedLink.Receive] with a client's limits.
func (h *linkHandler) receiveFromAgent() (forward.Request, *forward.OutcomeQuery, error) {
	s, o := h.s, &h.s.srv.opts
	if s.input.buffer.Buffered() > 0 || s.input.buffer.HasPartialRequest() || len(s.batch.deferred) > 0 {
		return forward.Request{}, nil, errSurplusInput // it could grow without a limit
	}
	h.link.AwaitMessage() // Receive reports a failure
	h.limitAgentInput(0)
	defer h.setReadDeadline(time.Time{})
	return h.link.Receive(s.input.buffer, func(size int) (refusal string) {
		if size > o.Limits.MaxRequest+o.MaxTransactionBytes {
			return forward.Final(errLargeAgentRequest)
		}
		refusal = h.admitRequest(size)
		if size > forward.SmallMessage {
			h.limitAgentInput(size)
		}
		return refusal
	})
}
