package script

import (
	"crypto/sha1"
	"encoding/hex"
	"maps"
	"math"
	"slices"
	"strings"

	"repld/internal/lua"
	"repld/internal/redis/resp"
)

// redisAPI builds the "redis" table for scripts and functions.
func (e *Engine) redisAPI() *lua.Table {
	t := e.l.NewLibrary(map[string]lua.Native{
		"call":         func(l *lua.Thread) int { return e.redisCall(l, true) },
		"pcall":        func(l *lua.Thread) int { return e.redisCall(l, false) },
		"sha1hex":      sha1Hex,
		"status_reply": statusReply,
		"error_reply":  errorReply,
		"log":          e.redisLog,
		// Scripts are always replicated by their effects.
		"replicate_commands": func(l *lua.Thread) int { return l.Return(lua.Bool(true)) },
		"set_repl":           setRepl,
		"setresp":            e.setResp,
		"acl_check_cmd":      e.aclCheckCmd,
		"breakpoint":         func(l *lua.Thread) int { return l.Return(lua.Bool(false)) },
		"debug":              func(*lua.Thread) int { return 0 },
	})
	e.setInts(t, map[string]int{
		"REPL_NONE": 0, "REPL_SLAVE": 2, "REPL_REPLICA": 2, "REPL_AOF": 1, "REPL_ALL": 3,
	})
	e.setConstants(t)
	return t
}

// registrationAPI builds the restricted "redis" table that a library uses while it registers its
// functions.
func (e *Engine) registrationAPI() *lua.Table {
	t := e.l.NewLibrary(map[string]lua.Native{"register_function": e.registerFunction, "log": e.redisLog})
	e.setConstants(t)
	return t
}

func (e *Engine) setConstants(t *lua.Table) {
	e.setInts(t, map[string]int{"LOG_DEBUG": 0, "LOG_VERBOSE": 1, "LOG_NOTICE": 2, "LOG_WARNING": 3})
	e.l.RawSetField(t, "REDIS_VERSION_NUM", lua.Int(int(e.reported)))
	e.l.RawSetField(t, "REDIS_VERSION", lua.String(e.redisVersion))
}

func (e *Engine) setInts(t *lua.Table, fields map[string]int) {
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		e.l.RawSetField(t, name, lua.Int(fields[name]))
	}
}

// raise raises a Lua error in the same form as a command error.
func raise(l *lua.Thread, text string) { panic(l.NewError(stringFieldTable(l, "err", "ERR "+text))) }

func sha1Hex(l *lua.Thread) int {
	if l.NumArgs() != 1 {
		raise(l, "wrong number of arguments")
	}
	text, _ := l.Arg(1).ToString()
	hash := sha1.New()
	for piece := range l.ChargedSegments(text) {
		_, _ = hash.Write([]byte(piece))
	}
	return l.Return(lua.String(hex.EncodeToString(hash.Sum(nil))))
}

func statusReply(l *lua.Thread) int {
	return replyTable(l, "ok", func(text string) string { return text })
}

func errorReply(l *lua.Thread) int {
	return replyTable(l, "err", func(text string) string {
		code, message, ok := strings.Cut(strings.TrimPrefix(text, "-"), " ")
		if !ok {
			code, message = "ERR", code
		}
		return code + " " + strings.Trim(message, "\r\n")
	})
}

// replyTable returns a table whose only field is derived from the single string argument. For
// invalid arguments, it returns an error table instead of raising an error.
func replyTable(l *lua.Thread, name string, of func(string) string) int {
	text, ok := l.Arg(1).AsString()
	if l.NumArgs() != 1 || !ok {
		return l.Return(stringFieldTable(l, "err", "ERR wrong number or type of arguments"))
	}
	text = text[:min(len(text), maxLine)]
	l.ChargeBytes(len(text))
	return l.Return(stringFieldTable(l, name, of(text)))
}

func (e *Engine) redisLog(l *lua.Thread) int {
	if l.NumArgs() < 2 {
		raise(l, "redis.log() requires two arguments or more.")
	}
	level, ok := l.ToNumber(l.Arg(1))
	if !ok {
		raise(l, "First argument must be a number (log level).")
	}
	if level < 0 || level > 3 {
		raise(l, "Invalid debug level.")
	}
	var parts []string
	for i, remaining := 2, maxLine; i <= l.NumArgs() && remaining > 0; i++ {
		if word, ok := l.Arg(i).ToString(); ok {
			parts = append(parts, word[:min(len(word), remaining)])
			remaining -= len(word) + 1
		}
	}
	l.AbortIfCanceled()
	e.host.Log(int(level), strings.Join(parts, " "))
	return 0
}

func setRepl(l *lua.Thread) int {
	if l.NumArgs() != 1 {
		raise(l, "redis.set_repl() requires two arguments.")
	}
	if flags, _ := l.ToNumber(l.Arg(1)); flags < 0 || flags > 3 {
		raise(l, "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.")
	}
	return 0
}

func (e *Engine) setResp(l *lua.Thread) int {
	if l.NumArgs() != 1 {
		raise(l, "redis.setresp() requires one argument.")
	}
	v, _ := l.ToNumber(l.Arg(1))
	if v != 2 && v != 3 {
		raise(l, "RESP version must be 2 or 3.")
	}
	e.version = int(v)
	e.host.SetProtocol(e.version)
	return 0
}

// aclCheckCmd implements redis.acl_check_cmd.
func (e *Engine) aclCheckCmd(l *lua.Thread) int {
	args, problem := e.commandArgs(l)
	if problem != "" {
		raise(l, problem)
	}
	yes, known := e.host.Allows(args)
	if !known {
		raise(l, "Invalid command passed to redis.acl_check_cmd()")
	}
	return l.Return(lua.Bool(yes))
}

// maxCommandBytes bounds the arguments of one command: a value of 512 MiB and a few others.
const maxCommandBytes = 513 << 20

// commandArgs converts the Lua arguments to command arguments, which are valid until the next call.
func (e *Engine) commandArgs(l *lua.Thread) (args [][]byte, problem string) {
	if l.NumArgs() == 0 {
		return nil, "Please specify at least one argument for this redis lib call"
	}
	l.AbortIfCanceled() // the host does not charge for its work
	size := 0
	for i := 1; i <= l.NumArgs(); i++ {
		switch s, ok := l.Arg(i).AsString(); {
		case ok:
			size += len(s)
		case l.Arg(i).Type() == lua.TypeNumber:
			size += lua.MaxNumberLen
		default:
			return nil, "Lua redis lib command arguments must be strings or integers"
		}
	}
	if size > maxCommandBytes {
		return nil, "Lua redis lib command arguments are too long"
	}
	args, text := e.args[:0], e.text[:0]
	if size >= cap(text) { // also if size is 0, because an empty argument must not be nil
		l.ChargeBytes(size)
		args, text = nil, make([]byte, 0, size+1)
	}
	for i := 1; i <= l.NumArgs(); i++ {
		from := len(text)
		text = e.appendArg(l, text, l.Arg(i))
		args = append(args, text[from:len(text):len(text)])
	}
	if cap(text) <= maxRetainedArgBytes {
		e.args, e.text = args, text
	}
	return args, ""
}

// appendArg appends a string, or a number with full precision.
func (e *Engine) appendArg(l *lua.Thread, b []byte, v lua.Value) []byte {
	if n, ok := v.AsNumber(); ok {
		l.ChargeSteps(1)
		switch {
		case math.IsNaN(n) || e.reported.Before(resp.Redis72):
			return lua.AppendNumber(b, n, 17)
		case n == 0:
			return append(b, '0') // without a sign
		}
		return resp.AppendDouble(b, n, e.reported)
	}
	s, _ := v.AsString()
	for piece := range l.ChargedSegments(s) {
		b = append(b, piece...)
	}
	return b
}

// redisCall implements redis.call, which raises errors, and redis.pcall, which returns them.
func (e *Engine) redisCall(l *lua.Thread, raises bool) int {
	args, problem := e.commandArgs(l)
	if problem != "" {
		return e.raiseOrReturn(l, "ERR "+problem, raises)
	}
	reply := e.host.Call(args)
	if len(reply) > 0 && reply[0] == '-' {
		return e.raiseOrReturn(l, strings.TrimSuffix(string(reply[1:]), "\r\n"), raises)
	}
	v, _ := replyToLua(l, reply)
	return l.Return(v)
}

func (e *Engine) raiseOrReturn(l *lua.Thread, text string, raises bool) int {
	t := stringFieldTable(l, "err", text)
	if raises {
		panic(l.NewError(t))
	}
	return l.Return(t)
}
