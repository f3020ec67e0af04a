package script

import (
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// redis is the library of that name, as scripts and functions see it.
func (e *Engine) redis() *lua.LTable {
	t := e.l.SetFuncs(e.l.NewTable(), map[string]lua.LGFunction{
		"call":         func(l *lua.LState) int { return e.call(l, true) },
		"pcall":        func(l *lua.LState) int { return e.call(l, false) },
		"sha1hex":      sha1Hex,
		"status_reply": statusReply,
		"error_reply":  errorReply,
		"log":          e.log,
		// What a script writes is in the log as effects, always.
		"replicate_commands": func(l *lua.LState) int { l.Push(lua.LTrue); return 1 },
		"set_repl":           setRepl,
		"setresp":            e.setResp,
		"acl_check_cmd":      e.checkCommand,
		"breakpoint":         func(l *lua.LState) int { l.Push(lua.LFalse); return 1 },
		"debug":              func(*lua.LState) int { return 0 },
	})
	for name, v := range map[string]int{"REPL_NONE": 0, "REPL_SLAVE": 2, "REPL_REPLICA": 2, "REPL_AOF": 1, "REPL_ALL": 3} {
		t.RawSetString(name, lua.LNumber(v))
	}
	constants(t)
	return t
}

// registers is what a library sees of it while it registers its functions.
func (e *Engine) registers() *lua.LTable {
	t := e.l.SetFuncs(e.l.NewTable(), map[string]lua.LGFunction{"register_function": e.registerFunction, "log": e.log})
	constants(t)
	return t
}

func constants(t *lua.LTable) {
	for name, v := range map[string]int{"LOG_DEBUG": 0, "LOG_VERBOSE": 1, "LOG_NOTICE": 2, "LOG_WARNING": 3, "REDIS_VERSION_NUM": 7<<16 | 15} {
		t.RawSetString(name, lua.LNumber(v))
	}
	t.RawSetString("REDIS_VERSION", lua.LString("7.0.15"))
}

// raise ends the script with an error as those of commands are.
func raise(l *lua.LState, text string) { l.Error(field(l, "err", "ERR "+text), 1) }

func sha1Hex(l *lua.LState) int {
	if l.GetTop() != 1 {
		raise(l, "wrong number of arguments")
	}
	l.Push(lua.LString(SHA([]byte(lua.LVAsString(l.Get(1))))))
	return 1
}

func statusReply(l *lua.LState) int { return single(l, "ok", func(text string) string { return text }) }

func errorReply(l *lua.LState) int {
	return single(l, "err", func(text string) string {
		text = strings.TrimPrefix(text, "-")
		if !strings.Contains(text, " ") {
			text = "ERR " + text
		}
		return text
	})
}

// single returns a table with one field, made of the one argument. Another argument is an error that is returned, not raised.
func single(l *lua.LState, name string, of func(string) string) int {
	text, ok := l.Get(1).(lua.LString)
	if l.GetTop() != 1 || !ok {
		l.Push(field(l, "err", "ERR wrong number or type of arguments"))
		return 1
	}
	l.Push(field(l, name, of(string(text))))
	return 1
}

func (e *Engine) log(l *lua.LState) int {
	if l.GetTop() < 2 {
		raise(l, "redis.log() requires two arguments or more.")
	}
	level, ok := numberOf(l.Get(1))
	if !ok {
		raise(l, "First argument must be a number (log level).")
	}
	if level < 0 || level > 3 {
		raise(l, "Invalid debug level.")
	}
	var said []string
	for i := 2; i <= l.GetTop(); i++ {
		if word, ok := stringOf(l.Get(i)); ok {
			said = append(said, word)
		}
	}
	e.host.Log(int(level), strings.Join(said, " "))
	return 0
}

func setRepl(l *lua.LState) int {
	if l.GetTop() != 1 {
		raise(l, "redis.set_repl() requires two arguments.")
	}
	if flags, _ := numberOf(l.Get(1)); flags < 0 || flags > 3 {
		raise(l, "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.")
	}
	return 0
}

func (e *Engine) setResp(l *lua.LState) int {
	if l.GetTop() != 1 {
		raise(l, "redis.setresp() requires one argument.")
	}
	v, _ := numberOf(l.Get(1))
	if v != 2 && v != 3 {
		raise(l, "RESP version must be 2 or 3.")
	}
	e.version = int(v)
	e.host.Speak(e.version)
	return 0
}

// checkCommand is redis.acl_check_cmd.
func (e *Engine) checkCommand(l *lua.LState) int {
	args, problem := e.words(l)
	if problem != "" {
		raise(l, problem)
	}
	yes, known := e.host.Allows(args)
	if !known {
		raise(l, "Invalid command passed to redis.acl_check_cmd()")
	}
	l.Push(lua.LBool(yes))
	return 1
}

// words are those of a command that a script calls. They are valid until the next one.
func (e *Engine) words(l *lua.LState) (args [][]byte, problem string) {
	if l.GetTop() == 0 {
		return nil, "Please specify at least one argument for this redis lib call"
	}
	args, text := e.args[:0], e.text[:0]
	for i := range l.GetTop() {
		from := len(text)
		switch v := l.Get(i + 1).(type) {
		case lua.LString:
			text = append(text, v...)
		case lua.LNumber:
			text = append(text, number(float64(v), 17)...)
		default:
			return nil, "Lua redis lib command arguments must be strings or integers"
		}
		args = append(args, text[from:len(text):len(text)])
	}
	if e.args, e.text = args, text; cap(text) > keptText {
		e.args, e.text = nil, []byte{} // not nil: an empty word is there
	}
	return args, ""
}

// call is redis.call, which raises errors, and redis.pcall, which returns them.
func (e *Engine) call(l *lua.LState, raises bool) int {
	args, problem := e.words(l)
	if problem != "" {
		return e.failed(l, "ERR "+problem, raises)
	}
	reply := e.host.Call(args)
	if len(reply) > 0 && reply[0] == '-' {
		return e.failed(l, strings.TrimSuffix(string(reply[1:]), "\r\n"), raises)
	}
	v, _ := value(l, reply)
	l.Push(v)
	return 1
}

func (e *Engine) failed(l *lua.LState, text string, raises bool) int {
	t := field(l, "err", text)
	if raises {
		if d, ok := l.GetStack(1); ok {
			if _, err := l.GetInfo("l", d, lua.LNil); err == nil {
				t.RawSetString("line", lua.LNumber(d.CurrentLine))
			}
		}
		l.Error(t, 1)
	}
	l.Push(t)
	return 1
}
