package server

import (
	"sort"
	"strings"

	"repld/internal/redis/commands"
	"repld/internal/redis/resp"
)

const errBadName = "ERR Client names cannot contain spaces, newlines or special characters."

func cmdClientID(c *call) error {
	c.W.Int(c.s.info.id)
	return nil
}

func cmdClientInfo(c *call) error {
	c.W.Verbatim("txt", c.s.info.line(c.Now))
	return nil
}

func cmdClientSetName(c *call) error {
	if !commands.NameOK(c.Args[2]) {
		return c.Fail(errBadName)
	}
	c.s.info.setName(string(c.Args[2]))
	c.W.OK()
	return nil
}

func cmdClientGetName(c *call) error {
	if name := c.s.info.name(); name != "" {
		c.W.BulkString(name)
	} else {
		c.W.Null()
	}
	return nil
}

func cmdClientSetInfo(c *call) error {
	attribute := c.LowerArg(2)
	if attribute != "lib-name" && attribute != "lib-ver" {
		return c.Fail("ERR Unrecognized option '" + commands.Text(c.Args[2]) + "'")
	}
	if !commands.NameOK(c.Args[3]) {
		return c.Fail("ERR " + attribute + " cannot contain spaces, newlines or special characters.")
	}
	n := &c.s.info.names
	n.Lock()
	defer n.Unlock()
	if attribute == "lib-name" {
		n.libName = string(c.Args[3])
	} else {
		n.libVer = string(c.Args[3])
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

func cmdClientNoEvict(c *call) error { return c.onOff() }
func cmdClientNoTouch(c *call) error { return c.onOff() }

func (c *call) onOff() error {
	if !c.Is(2, "on") && !c.Is(2, "off") {
		return c.Fail(commands.SyntaxError)
	}
	c.W.OK()
	return nil
}

// clientType returns who is of a type that may be asked for, nil if there is no such type.
func clientType(name string) func(*Session) bool {
	switch name {
	case "normal":
		return func(s *Session) bool { return !s.subscribed() && !s.info.replica.Load() }
	case "pubsub":
		return (*Session).subscribed
	case "replica", "slave":
		return func(s *Session) bool { return s.info.replica.Load() }
	case "master":
		return func(*Session) bool { return false }
	}
	return nil
}

func cmdClientList(c *call) error {
	want := func(*Session) bool { return true }
	switch {
	case len(c.Args) == 4 && c.Is(2, "type"):
		if want = clientType(c.LowerArg(3)); want == nil {
			return c.Fail("ERR Unknown client type '" + commands.Text(c.Args[3]) + "'")
		}
	case len(c.Args) > 3 && c.Is(2, "id"):
		ids := make(map[int64]bool)
		for _, a := range c.Args[3:] {
			id, ok := resp.ParseInt(a)
			if !ok {
				return c.Fail("ERR Invalid client ID")
			}
			ids[id] = true
		}
		want = func(s *Session) bool { return ids[s.info.id] }
	case len(c.Args) != 2:
		return c.Fail(commands.SyntaxError)
	}
	var b strings.Builder
	for _, s := range c.s.srv.sessions() {
		if want(s) {
			b.WriteString(s.info.line(c.Now))
		}
	}
	c.W.Verbatim("txt", b.String())
	return nil
}

// killFilter is which connections CLIENT KILL closes; zero fields do not matter.
type killFilter struct {
	id          int64
	addr, laddr *string
	user        *string
	ofType      func(*Session) bool
	keepMe      bool
}

func (f *killFilter) match(s *Session, me *Session) bool {
	return !(f.keepMe && s == me) && (f.id == 0 || f.id == s.info.id) && (f.addr == nil || *f.addr == s.info.addr) &&
		(f.laddr == nil || *f.laddr == s.info.laddr) && (f.user == nil || *f.user == s.info.user()) && (f.ofType == nil || f.ofType(s))
}

func (c *call) parseKill() (killFilter, error) {
	f := killFilter{keepMe: true}
	for i := 2; i < len(c.Args); i += 2 {
		if i+1 == len(c.Args) {
			return f, c.Fail(commands.SyntaxError)
		}
		value := string(c.Args[i+1])
		switch c.LowerArg(i) {
		case "id":
			id, ok := resp.ParseInt(c.Args[i+1])
			if !ok || id < 1 {
				return f, c.Fail("ERR client-id should be greater than 0")
			}
			f.id = id
		case "type":
			f.ofType = clientType(strings.ToLower(value))
			if f.ofType == nil {
				return f, c.Fail("ERR Unknown client type '" + commands.Text(c.Args[i+1]) + "'")
			}
		case "addr":
			f.addr = &value
		case "laddr":
			f.laddr = &value
		case "user":
			if a := c.s.srv.acl.Load(); value != "default" && (a == nil || a.Users[value] == nil) {
				return f, c.Fail("ERR No such user '" + commands.Text(c.Args[i+1]) + "'")
			}
			f.user = &value
		case "skipme":
			switch strings.ToLower(value) {
			case "yes":
				f.keepMe = true
			case "no":
				f.keepMe = false
			default:
				return f, c.Fail(commands.SyntaxError)
			}
		default:
			return f, c.Fail(commands.SyntaxError)
		}
	}
	return f, nil
}

func cmdClientKill(c *call) error {
	var f killFilter
	old := len(c.Args) == 3
	if old {
		addr := string(c.Args[2])
		f.addr = &addr
	} else {
		var err error
		if f, err = c.parseKill(); err != nil {
			return err
		}
	}
	killed := int64(0)
	for _, s := range c.s.srv.sessions() {
		if !f.match(s, c.s) || s != c.s && !s.info.close() {
			continue
		}
		killed++
		if s == c.s {
			s.closing = true
		}
	}
	switch {
	case !old:
		c.W.Int(killed)
	case killed > 0:
		c.W.OK()
	default:
		return c.Fail("ERR No such client")
	}
	return nil
}

// sessions are all sessions by age.
func (s *Server) sessions() []*Session {
	s.mu.Lock()
	list := make([]*Session, 0, len(s.mu.sessions))
	for _, session := range s.mu.sessions {
		list = append(list, session)
	}
	s.mu.Unlock()
	sort.Slice(list, func(i, j int) bool { return list[i].info.id < list[j].info.id })
	return list
}
