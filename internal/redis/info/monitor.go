package info

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"repld/internal/redis/commands"
)

const (
	monitorArgs   = 64  // maximum arguments shown per command
	monitorArgLen = 256 // maximum bytes shown per argument
)

// MonitorLine formats one of the client's commands for MONITOR.
func (c *Client) MonitorLine(args [][]byte, db int) []byte {
	from := c.Addr
	if c.Unix {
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
		case isSecretArg(args, i):
			line = append(line, ` "(redacted)"`...)
		case len(a) > monitorArgLen:
			line = fmt.Appendf(line, " %s... (%d more bytes)", quoted(a[:monitorArgLen]), len(a)-monitorArgLen)
		default:
			line = append(append(line, ' '), quoted(a)...)
		}
	}
	return append(line, "\r\n"...)
}

// isSecretArg reports whether an argument is, or may be, a password.
func isSecretArg(args [][]byte, i int) bool {
	return i > 0 && (commands.EqualFold(args[0], "auth") || commands.EqualFold(args[0], "hello")) ||
		followsSetUser(args[:i]) || followsSecretParam(args[:i])
}

// secretParams are the parameters of Redis and Valkey that hold a password. repld refuses them.
var secretParams = []string{
	"requirepass", "masterauth", "primaryauth", "tls-key-file-pass", "tls-client-key-file-pass",
}

// followsSecretParam reports whether the argument after args is a password for CONFIG SET.
func followsSecretParam(args [][]byte) bool {
	isLast := func(name string) bool { return commands.EqualFold(args[len(args)-1], name) }
	isConfig := func(arg []byte) bool { return commands.EqualFold(arg, "config") }
	return len(args) > 2 && slices.ContainsFunc(secretParams, isLast) && slices.ContainsFunc(args, isConfig)
}

// followsSetUser reports whether an argument after args belongs to ACL SETUSER, which commands such
// as REPLD.ONCE and ACL DRYRUN may have as their own arguments.
func followsSetUser(args [][]byte) bool {
	for i := 1; i < len(args); i++ {
		if commands.EqualFold(args[i], "setuser") && commands.EqualFold(args[i-1], "acl") {
			return true
		}
	}
	return false
}

// quoted quotes and escapes an argument as Redis does.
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
