package server

import (
	"sort"
	"strings"
	"sync/atomic"

	"repld/internal/redis/commands"
	"repld/internal/redis/control"
	"repld/internal/redis/ending"
)

const errBadName = "ERR Client names cannot contain spaces, newlines or special characters."

func cmdClientID(c *call) error {
	c.W.Int(c.s.info.ID)
	return nil
}

func cmdClientInfo(c *call) error {
	c.s.recordActivity()
	c.s.recordUsage()
	c.W.Verbatim("txt", c.s.info.ListLine(c.Now))
	return nil
}

func cmdClientSetName(c *call) error {
	if !commands.IsValidName(c.Args[2]) {
		return c.Fail(errBadName)
	}
	c.s.info.SetName(string(c.Args[2]))
	c.W.OK()
	return nil
}

func cmdClientGetName(c *call) error {
	if name := c.s.info.Name(); name != "" {
		c.W.BulkString(name)
	} else {
		c.W.Null()
	}
	return nil
}

func cmdClientSetInfo(c *call) error {
	attribute := c.LowerArg(2)
	if attribute != "lib-name" && attribute != "lib-ver" {
		return c.Fail("ERR Unrecognized option '" + commands.CString(c.Args[2]) + "'")
	}
	if !commands.IsValidName(c.Args[3]) {
		return c.Fail("ERR " + attribute + " cannot contain spaces, newlines or special characters.")
	}
	n := &c.s.info.Names
	n.Lock()
	defer n.Unlock()
	if attribute == "lib-name" {
		n.LibName = string(c.Args[3])
	} else {
		n.LibVer = string(c.Args[3])
	}
	c.W.OK()
	return nil
}

func cmdClientReply(c *call) error {
	s := c.s
	switch c.LowerArg(2) {
	case "on":
		s.replyOff, s.skipOne = false, false
		c.W.OK()
	case "off":
		s.replyOff, s.muted = true, true
	case "skip":
		s.skipOne, s.muted = !s.replyOff, true
	default:
		return c.Fail(commands.SyntaxError)
	}
	return nil
}

func cmdClientNoEvict(c *call) error { return c.setFromOnOffArg(&c.s.info.NoEvict) }
func cmdClientNoTouch(c *call) error { return c.setFromOnOffArg(&c.s.info.NoTouch) }

func (c *call) setFromOnOffArg(flag *atomic.Bool) error {
	if !c.ArgIs(2, "on") && !c.ArgIs(2, "off") {
		return c.Fail(commands.SyntaxError)
	}
	flag.Store(c.ArgIs(2, "on"))
	c.W.OK()
	return nil
}

func cmdClientList(c *call) error {
	f, err := control.ParseFilter(&c.Call, c.s.srv.users.admitted.Load())
	if err != nil {
		return err
	}
	c.s.recordActivity()
	c.s.recordUsage()
	var b strings.Builder
	for _, s := range c.s.srv.sessions() {
		if f.Match(&s.info, &c.s.info) {
			b.WriteString(s.info.ListLine(c.Now))
		}
	}
	c.W.Verbatim("txt", b.String())
	return nil
}

func cmdClientKill(c *call) error {
	f, err := control.ParseFilter(&c.Call, c.s.srv.users.admitted.Load())
	if err != nil {
		return err
	}
	killed := int64(0)
	requests := map[int64]<-chan struct{}{}
	for _, id := range f.IDs { // a connection that has closed may have left a request
		requests[id] = nil
	}
	for _, s := range c.s.srv.sessions() {
		delete(requests, s.info.ID)
		if !f.Match(&s.info, &c.s.info) {
			continue
		}
		// A session that is already closing does not count, but its commands may still be running.
		if s.end.Record(ending.Killed) || s == c.s {
			killed++
		}
		if s != c.s {
			requests[s.info.ID] = s.fwd.request.done()
		}
	}
	underLock := c.s.submission.seq != nil // this node is the active, so no request can follow
	if !underLock && !c.s.srv.awaitKilled(requests) {
		return c.Fail("ERR The client is killed, but its commands may still take effect. " +
			"Repeat this with its ID, or run CLIENT KILL ADDR forwarded:NODE on the active, " +
			"with the name of this node")
	}
	switch {
	case len(c.Args) != 3:
		c.W.Int(killed)
	case killed > 0:
		c.W.OK()
	default:
		return c.Fail("ERR No such client")
	}
	return nil
}

// sessions returns all sessions, oldest first.
func (s *Server) sessions() []*Session {
	s.mu.Lock()
	list := make([]*Session, 0, len(s.mu.sessions))
	for _, session := range s.mu.sessions {
		list = append(list, session)
	}
	s.mu.Unlock()
	sort.Slice(list, func(i, j int) bool { return list[i].info.ID < list[j].info.ID })
	return list
}
