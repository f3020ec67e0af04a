package server

import (
	"slices"

	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/ending"
	"repld/internal/redis/info"
)

func cmdPing(c *call) error {
	// A subscriber is told by its disconnect, which must not come early; see [popsInDoubt].
	if outage := c.s.srv.outageOfAgent(); outage != nil && !c.s.info.Subscribed() {
		return c.Fail(outage.Error())
	}
	if c.s.info.Subscribed() && c.W.Proto() == 2 && len(c.Args) < 3 { // formatted like a message
		c.W.Array(2)
		c.W.BulkString("pong")
		c.W.Bulk(slices.Concat(c.Args[1:]...))
		return nil
	}
	switch len(c.Args) {
	case 1:
		c.W.Simple("PONG")
	case 2:
		c.W.Bulk(c.Args[1])
	default:
		return c.FailArity()
	}
	return nil
}

func cmdEcho(c *call) error {
	c.W.Bulk(c.Args[1])
	return nil
}

func cmdQuit(c *call) error {
	c.W.OK()
	c.s.end.Record(ending.Quit)
	return nil
}

func cmdReset(c *call) error {
	s := c.s
	s.tx.discard()
	c.unsubscribeAll()
	s.StopPushes()
	s.replyOff, s.skipOne, s.receipts, s.readOnly = false, false, false, false
	c.UseDB(0)
	s.info.SetName("")
	s.info.NoEvict.Store(false)
	s.info.NoTouch.Store(false)
	s.setProto(2)
	s.setLogin(nil)
	s.setAuthed(!s.identity.mustLogin())
	c.W.Simple("RESET")
	return nil
}

func (s *Session) setProto(v int) {
	s.out.SetProto(v)
	s.info.Proto.Store(int64(v))
}

func cmdAuth(c *call) error {
	user, password := []byte("default"), c.Args[1]
	switch {
	case len(c.Args) > 3:
		return c.Fail(commands.SyntaxError)
	case len(c.Args) == 3:
		user, password = c.Args[1], c.Args[2]
	case c.s.srv.password() == "" && c.s.srv.users.file.Load() == nil:
		return c.Fail("ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?")
	}
	if err := c.login(user, password); err != nil {
		return err
	}
	c.W.OK()
	return nil
}

// cmdHello implements HELLO [version [AUTH user password] [SETNAME name]].
func cmdHello(c *call) error {
	proto := int64(c.W.Proto())
	if len(c.Args) > 1 {
		v, err := c.protoArg()
		if err != nil {
			return err
		}
		proto = v
	}
	var user, password, name []byte
	for i := 2; i < len(c.Args); i++ {
		left := len(c.Args) - 1 - i
		switch {
		case c.ArgIs(i, "auth") && left >= 2:
			user, password = c.Args[i+1], c.Args[i+2]
			i += 2
		case c.ArgIs(i, "setname") && left >= 1:
			i++
			if name = c.Args[i]; !commands.IsValidName(name) {
				return c.Fail(errBadName)
			}
		default:
			return c.Fail("ERR Syntax error in HELLO option '" + commands.CString(c.Args[i]) + "'")
		}
	}
	s := c.s
	if user != nil {
		if err := c.login(user, password); err != nil {
			return err
		}
	}
	if !s.identity.authed {
		return c.Fail("NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time")
	}
	if name != nil {
		s.info.SetName(string(name))
	}
	s.setProto(int(proto))
	c.replyHello()
	return nil
}

func (c *call) protoArg() (int64, error) {
	v, err := c.IntArgOrFail(1, "ERR Protocol version is not an integer or out of range")
	if err == nil && (v < 2 || v > 3) {
		return 0, c.Fail("NOPROTO unsupported protocol version")
	}
	return v, err
}

func (c *call) replyHello() {
	w := c.W
	w.Map(7)
	w.BulkString("server")
	w.BulkString("redis")
	w.BulkString("version")
	w.BulkString(c.s.srv.redisVersion())
	w.BulkString("proto")
	w.Int(int64(w.Proto()))
	w.BulkString("id")
	w.Int(c.s.info.ID)
	w.BulkString("mode")
	w.BulkString(info.ServerMode(c.Shared.ClusterMode()))
	w.BulkString("role")
	if c.s.fwd.mode == forwardAsActive || c.groupStatus().Role == backend.RoleActive {
		w.BulkString("master")
	} else {
		w.BulkString("replica")
	}
	w.BulkString("modules")
	c.WriteModules()
}
