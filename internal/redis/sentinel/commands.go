package sentinel

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"repld/internal/base/connlimit"
	"repld/internal/redis/resp"
)

// execute runs one command and queues its reply.
func (c *conn) execute(args [][]byte) {
	name := strings.ToLower(string(args[0]))
	if resp.LooksLikeHTTP(args[0]) {
		c.reject("sentinel client disconnected: it sent an HTTP request", connlimit.ErrProtocol)
		c.closing = true // close without a reply
		return
	}
	c.markAuthenticated()       // before replying, so that a client with a reply is never evicted
	defer c.markAuthenticated() // the command may authenticate the client
	if !c.authed && name != "auth" && name != "hello" && name != "quit" && name != "reset" {
		c.replyError("NOAUTH Authentication required.")
		return
	}
	if c.forbiddenWhileSubscribed(name) {
		c.replyError("ERR Can't execute '" + name + "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context")
		return
	}
	do, known := commands[name]
	switch {
	case !known:
		c.replyError("ERR unknown command '" + printable(args[0]) + "'. This is the Sentinel port of repld: no data is served here.")
	case len(args) < do.minArgs:
		c.replyError("ERR wrong number of arguments for '" + name + "' command")
	default:
		do.run(c, args)
	}
}

// markAuthenticated exempts c from eviction by the connection limiter once it has sent a command
// and, if required, a password.
func (c *conn) markAuthenticated() {
	if c.authed && !c.limiterNotified {
		c.limiterNotified = true
		c.s.limiter.MarkAuthenticated(c.nc)
	}
}

// forbiddenWhileSubscribed reports whether the command must be rejected because c is a RESP2
// subscriber. In RESP2, replies and messages cannot be told apart.
func (c *conn) forbiddenWhileSubscribed(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.proto != 2 || c.subscriptionCount() == 0 {
		return false
	}
	switch name {
	case "subscribe", "unsubscribe", "psubscribe", "punsubscribe", "ping", "quit", "reset":
		return false
	}
	return true
}

type handler struct {
	minArgs int // including the command name
	run     func(c *conn, args [][]byte)
}

var commands = map[string]handler{
	"ping":         {1, cmdPing},
	"echo":         {2, func(c *conn, args [][]byte) { c.reply(func(w *resp.Writer) { w.Bulk(args[1]) }) }},
	"hello":        {1, cmdHello},
	"auth":         {2, cmdAuth},
	"quit":         {1, func(c *conn, _ [][]byte) { c.replyOK(); c.closing = true }},
	"reset":        {1, cmdReset},
	"client":       {2, cmdClient},
	"command":      {1, func(c *conn, _ [][]byte) { c.reply(func(w *resp.Writer) { w.Array(0) }) }},
	"info":         {1, cmdInfo},
	"role":         {1, cmdRole},
	"sentinel":     {2, cmdSentinel},
	"subscribe":    {2, func(c *conn, args [][]byte) { c.subscribe("subscribe", args[1:]) }},
	"psubscribe":   {2, func(c *conn, args [][]byte) { c.subscribe("psubscribe", args[1:]) }},
	"unsubscribe":  {1, func(c *conn, args [][]byte) { c.unsubscribe("unsubscribe", args[1:]) }},
	"punsubscribe": {1, func(c *conn, args [][]byte) { c.unsubscribe("punsubscribe", args[1:]) }},
	"shutdown": {1, func(c *conn, _ [][]byte) {
		c.replyError("ERR this Sentinel is part of a repld node: stop the node instead")
	}},
}

func (c *conn) replyError(text string) { c.reply(func(w *resp.Writer) { w.Error(text) }) }

func (c *conn) replyOK() { c.reply((*resp.Writer).OK) }

func printable(b []byte) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, string(b[:min(len(b), 64)]))
}

func cmdPing(c *conn, args [][]byte) {
	c.mu.Lock()
	subscriber := c.mu.proto == 2 && c.subscriptionCount() > 0
	c.mu.Unlock()
	c.reply(func(w *resp.Writer) {
		switch {
		case subscriber:
			w.Array(2)
			w.BulkString("pong")
			w.BulkString(string(lastArg(args)))
		case len(args) > 1:
			w.Bulk(args[1])
		default:
			w.Simple("PONG")
		}
	})
}

func lastArg(args [][]byte) []byte {
	if len(args) > 1 {
		return args[1]
	}
	return nil
}

const errWrongPass = "WRONGPASS invalid username-password pair or user is disabled."

func cmdAuth(c *conn, args [][]byte) {
	user := []byte("default")
	switch {
	case len(args) > 3:
		c.replyError("ERR syntax error")
		return
	case len(args) == 3:
		user = args[1]
	}
	if !c.login(user, args[len(args)-1]) {
		c.failLogin()
		return
	}
	c.replyOK()
}

// cmdHello implements HELLO [version [AUTH user password] [SETNAME name]].
func cmdHello(c *conn, args [][]byte) {
	proto := 0
	if len(args) > 1 {
		v, err := strconv.Atoi(string(args[1]))
		if err != nil {
			c.replyError("ERR Protocol version is not an integer or out of range")
			return
		}
		if v < 2 || v > 3 {
			c.replyError("NOPROTO unsupported protocol version")
			return
		}
		proto = v
	}
	name := c.name
	for i := 2; i < len(args); i++ {
		switch opt := strings.ToLower(string(args[i])); {
		case opt == "auth" && i+2 < len(args):
			if !c.login(args[i+1], args[i+2]) {
				c.failLogin()
				return
			}
			i += 2
		case opt == "setname" && i+1 < len(args):
			i++
			name = string(args[i])
		default:
			c.replyError("ERR Syntax error in HELLO option '" + printable(args[i]) + "'")
			return
		}
	}
	if !c.authed {
		c.replyError("NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time")
		return
	}
	c.name = name
	if proto != 0 {
		c.mu.Lock()
		c.mu.proto = proto
		c.mu.Unlock()
	}
	c.reply(func(w *resp.Writer) {
		w.Map(6)
		w.BulkString("server")
		w.BulkString("redis")
		w.BulkString("version")
		w.BulkString(c.s.opts.RedisVersion)
		w.BulkString("proto")
		w.Int(int64(w.Proto()))
		w.BulkString("id")
		w.Int(c.id)
		w.BulkString("mode")
		w.BulkString("sentinel")
		w.BulkString("modules")
		w.Array(0)
	})
}

func cmdReset(c *conn, _ [][]byte) {
	c.mu.Lock()
	c.mu.proto = 2
	clear(c.mu.channels)
	clear(c.mu.patterns)
	c.mu.Unlock()
	c.name, c.authed = "", c.s.password() == ""
	c.in.SetAuthenticated(c.authed)
	c.reply(func(w *resp.Writer) { w.Simple("RESET") })
}

func cmdClient(c *conn, args [][]byte) {
	switch sub := strings.ToLower(string(args[1])); {
	case sub == "setname" && len(args) == 3:
		c.name = string(args[2])
		c.replyOK()
	case sub == "setinfo" && len(args) == 4, sub == "no-evict" && len(args) == 3, sub == "no-touch" && len(args) == 3:
		c.replyOK()
	case sub == "tracking" && len(args) >= 3, sub == "caching" && len(args) == 3:
		c.replyOK() // caching clients send this on every connection; there is nothing to cache here
	case sub == "getname" && len(args) == 2:
		c.reply(func(w *resp.Writer) { w.BulkString(c.name) })
	case sub == "id" && len(args) == 2:
		c.reply(func(w *resp.Writer) { w.Int(c.id) })
	case sub == "info" && len(args) == 2:
		line := c.clientListLine() // takes c.mu, so it cannot run inside reply
		c.reply(func(w *resp.Writer) { w.Verbatim("txt", line) })
	case sub == "list":
		var b strings.Builder
		for _, other := range c.s.allConns() {
			b.WriteString(other.clientListLine())
		}
		c.reply(func(w *resp.Writer) { w.Verbatim("txt", b.String()) })
	default:
		c.replyError("ERR unknown subcommand or wrong number of arguments for '" + printable(args[1]) + "'. Try CLIENT HELP.")
	}
}

// clientListLine describes the connection for CLIENT LIST. It omits the name, which only readLoop
// may access.
func (c *conn) clientListLine() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return fmt.Sprintf("id=%d addr=%s laddr=%s age=%d sub=%d psub=%d resp=%d\n", c.id, c.nc.RemoteAddr(), c.nc.LocalAddr(),
		int64(time.Since(c.created)/time.Second), len(c.mu.channels), len(c.mu.patterns), c.mu.proto)
}

// subscribe implements SUBSCRIBE and PSUBSCRIBE. It sends one confirmation per name.
func (c *conn) subscribe(kind string, names [][]byte) {
	c.reply(func(w *resp.Writer) {
		for _, n := range names {
			set := c.subscriptionSet(kind)
			if !set[string(n)] && (len(set) >= maxSubscriptions || c.subscriptionBytes()+len(n) > maxSubscriptionBytes) {
				c.reject("sentinel subscription refused", connlimit.ErrSubscriptions)
				w.Error("ERR too many subscriptions")
				continue
			}
			set[string(n)] = true
			c.confirmSubscription(w, kind, n)
		}
	})
}

// Subscription limits per connection. The count applies to channels and patterns separately, the
// size to both together.
const (
	maxSubscriptions     = 256
	maxSubscriptionBytes = 32 << 10
)

// subscriptionBytes returns the total length of the subscribed names. The caller must hold c.mu.
func (c *conn) subscriptionBytes() (n int) {
	for _, set := range []map[string]bool{c.mu.channels, c.mu.patterns} {
		for name := range set {
			n += len(name)
		}
	}
	return n
}

// unsubscribe implements UNSUBSCRIBE and PUNSUBSCRIBE. Without names it removes all subscriptions
// of that kind.
func (c *conn) unsubscribe(kind string, names [][]byte) {
	c.reply(func(w *resp.Writer) {
		set := c.subscriptionSet(kind)
		if len(names) == 0 {
			for n := range set {
				names = append(names, []byte(n))
			}
		}
		if len(names) == 0 {
			c.confirmSubscription(w, kind, nil)
		}
		for _, n := range names {
			delete(set, string(n))
			c.confirmSubscription(w, kind, n)
		}
	})
}

// subscriptionSet returns the subscribed channels or patterns. The caller must hold c.mu.
func (c *conn) subscriptionSet(kind string) map[string]bool {
	if strings.HasPrefix(kind, "p") {
		return c.mu.patterns
	}
	return c.mu.channels
}

func (c *conn) confirmSubscription(w *resp.Writer, kind string, name []byte) {
	w.Push(3)
	w.BulkString(kind)
	if name == nil {
		w.Null()
	} else {
		w.Bulk(name)
	}
	w.Int(int64(c.subscriptionCount()))
}
