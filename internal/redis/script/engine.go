package script

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"

	lua "github.com/yuin/gopher-lua"

	"repld/internal/redis/resp"
)

// Host executes what a script asks for.
type Host interface {
	// Call executes a command and returns its reply. Both are valid until the next call.
	Call(args [][]byte) []byte
	// Speak has replies written in a version of the protocol; it is 2 when a script begins.
	Speak(version int)
	// Allows reports whether the script's user may execute a command; known is false if there is none like that.
	Allows(args [][]byte) (yes, known bool)
	// Log takes a line of redis.log; level is 0 for debug to 3 for warnings.
	Log(level int, line string)
}

// Engine runs scripts, one at a time.
type Engine struct {
	l     *lua.LState
	shut  *lua.LTable // what getmetatable tells of a table that cannot be changed
	env   *lua.LTable // metatable of the globals that scripts and functions see …
	loads *lua.LTable // … and of those that a library sees while it registers its functions

	scripts *lua.LTable // the globals of all scripts
	bodies  map[*Program]*lua.LFunction
	loaded  map[*Library][]Function
	args    [][]byte // scratch of words, in text
	text    []byte

	// Of the run in progress.
	host       Host
	version    int // of the protocol
	globals    *lua.LTable
	registered *[]Function // by the library that is being run
	chance     *rand.Rand  // nil: not asked yet
	json       cjson
}

// Limits of the interpreter: deeper recursion, and more values at once, end a script with an error.
const (
	callDepth    = 200
	registrySize = 1 << 10
	registryMost = 1 << 20
)

// keptText is the longest command whose memory is used again.
const keptText = 64 << 10

// NewEngine makes an interpreter with its libraries.
func NewEngine() *Engine {
	l := lua.NewState(lua.Options{SkipOpenLibs: true, CallStackSize: callDepth, RegistrySize: registrySize, RegistryMaxSize: registryMost, RegistryGrowStep: mostResults})
	e := &Engine{l: l, text: []byte{}}
	e.open()
	return e
}

func (e *Engine) begin(ctx context.Context, host Host) {
	e.host, e.version, e.chance, e.json.jsonSettings = host, 2, nil, jsonDefaults
	e.l.SetContext(ctx)
}

func (e *Engine) end() {
	e.l.RemoveContext()
	e.l.SetTop(0)
	e.host, e.globals = nil, nil
}

// Run executes a program and writes its result, or its error, as the reply.
func (e *Engine) Run(ctx context.Context, p *Program, keys, args [][]byte, host Host, w *resp.Writer) {
	e.begin(ctx, host)
	defer e.end()
	e.globals = e.scripts
	e.give(strings2(e.l, keys), strings2(e.l, args))
	defer e.give(lua.LNil, lua.LNil)
	fn, err := e.body(p)
	if err == nil {
		e.l.Push(fn)
		err = e.l.PCall(0, 1, nil)
	}
	e.reply(ctx, p.SHA, scriptChunk, err, w)
}

// give sets the only globals that differ from run to run.
func (e *Engine) give(keys, args lua.LValue) {
	e.scripts.RawSetString("KEYS", keys)
	e.scripts.RawSetString("ARGV", args)
}

// reply writes what a run has returned, or why it has failed.
func (e *Engine) reply(ctx context.Context, name, chunk string, err error, w *resp.Writer) {
	switch {
	case ctx.Err() != nil: // a pcall of the script's may have caught it
		w.Error(ended(ctx))
	case err != nil:
		text, line := e.describe(err)
		w.Error(oneLine(fmt.Sprintf("%s script: %s, on @%s:%d.", text, name, chunk, line)))
	default:
		e.answer(w, e.l.Get(-1), 0)
	}
}

// strings2 makes a table of strings.
func strings2(l *lua.LState, list [][]byte) *lua.LTable {
	size := 0
	for _, s := range list {
		size += len(s)
	}
	var all strings.Builder // one allocation for all
	all.Grow(size)
	t := l.CreateTable(len(list), 0)
	for _, s := range list {
		all.Write(s)
		t.Append(lua.LString(all.String()[all.Len()-len(s):]))
	}
	return t
}

// Causes of a context that has ended before its time was over.
var (
	ErrKilled = errors.New("killed")
	ErrMemory = errors.New("too much memory")
)

func ended(ctx context.Context) string {
	switch context.Cause(ctx) {
	case ErrKilled:
		return "ERR Error running script: Script killed by user with SCRIPT KILL. Nothing of it was written."
	case ErrMemory:
		return "ERR the script took too much memory and was ended: nothing of it was written"
	}
	return "ERR the script ran for too long and was ended: nothing of it was written"
}

// describe is the error that a run has ended with, and its line.
func (e *Engine) describe(err error) (text string, line int) {
	var failed *lua.ApiError
	if !errors.As(err, &failed) {
		return oneLine(err.Error()), 0
	}
	switch v := failed.Object.(type) {
	case *lua.LTable:
		text = lua.LVAsString(v.RawGetString("err"))
		if at, ok := v.RawGetString("line").(lua.LNumber); ok {
			return oneLine(text), int(at)
		}
	case lua.LString:
		text = "ERR " + string(v)
	default:
		text, _, _ = strings.Cut("ERR "+err.Error(), "\n")
	}
	if _, at, ok := strings.Cut(failed.StackTrace, "user_"); ok {
		_, at, _ = strings.Cut(at, ":")
		_, _ = fmt.Sscanf(at, "%d:", &line) // 0 if the interpreter writes it otherwise one day
	}
	return oneLine(text), line
}

func oneLine(s string) string { return strings.NewReplacer("\r", " ", "\n", " ").Replace(s) }
