package server

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/redis/commands"
)

// monitors are the connections that see what all others have executed (MONITOR). What they do not take is bounded like the messages of a subscriber: who is too far behind is closed.
type monitors struct {
	count atomic.Int64 // while there are none, all this costs one look at a number
	mu    sync.Mutex
	all   map[*Session]struct{}
}

const (
	monitorArgs   = 64  // arguments told of a command
	monitorArgLen = 256 // bytes told of an argument
)

func cmdMonitor(c *call) error {
	if c.InExec || c.s.pusher == nil {
		return c.Fail("ERR MONITOR is not allowed inside a transaction")
	}
	c.s.monitor()
	c.W.OK()
	return nil
}

func (s *Session) monitor() {
	m := &s.srv.monitors
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, again := m.all[s]; again {
		return
	}
	if m.all == nil {
		m.all = map[*Session]struct{}{}
	}
	s.beginListening()
	m.all[s] = struct{}{}
	s.info.monitors.Store(true)
	m.count.Add(1)
}

func (s *Session) unmonitor() {
	m := &s.srv.monitors
	if !s.info.monitors.Load() {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.all, s)
	m.count.Add(-1)
	s.info.monitors.Store(false)
	s.listening.end()
}

// show tells monitors of a command that s has executed, if their users might have sent it. What operators do is not shown, as in Redis, nor are passwords.
func (s *Session) show(cmd *commands.Command, args [][]byte, db int) {
	m := &s.srv.monitors
	if m.count.Load() == 0 || cmd.Has(commands.Admin|commands.SkipMonitor) && cmd.Group != "scripting" {
		return
	}
	from := s.info.addr
	if s.info.unix {
		from = "unix:" + strings.TrimSuffix(from, ":0")
	}
	now := time.Now()
	line := fmt.Appendf(nil, "+%d.%06d [%d %s]", now.Unix(), now.Nanosecond()/1000, db, from)
	for i, a := range args {
		if i == monitorArgs {
			line = fmt.Appendf(line, " ... (%d more arguments)", len(args)-i)
			break
		}
		switch {
		case secret(args, i):
			line = append(line, ` "(redacted)"`...)
		case len(a) > monitorArgLen:
			line = fmt.Appendf(line, " %s... (%d more bytes)", quoted(a[:monitorArgLen]), len(a)-monitorArgLen)
		default:
			line = append(append(line, ' '), quoted(a)...)
		}
	}
	line = append(line, "\r\n"...)
	m.mu.Lock()
	defer m.mu.Unlock()
	for to := range m.all {
		if u := to.user; u == nil || u.Refuses(s.srv.home.Table, cmd, args) == "" {
			to.listening.push(line)
		}
	}
}

// secret reports whether an argument is, or may be, a password.
func secret(args [][]byte, i int) bool {
	return i > 0 && (commands.EqualFold(args[0], "auth") || commands.EqualFold(args[0], "hello"))
}

// quoted is an argument as Redis shows it.
func quoted(b []byte) []byte {
	out := []byte{'"'}
	for _, c := range b {
		switch {
		case c == '\\' || c == '"':
			out = append(out, '\\', c)
		case c >= ' ' && c <= '~':
			out = append(out, c)
		case strings.IndexByte("\n\r\t\a\b", c) >= 0:
			out = append(out, '\\', "nrtab"[strings.IndexByte("\n\r\t\a\b", c)])
		default:
			out = append(out, '\\', 'x')
			out = append(out, strconv.FormatUint(uint64(c)+0x100, 16)[1:]...)
		}
	}
	return append(out, '"')
}
