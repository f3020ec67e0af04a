package script

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"repld/internal/lua"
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
	l       *lua.Thread
	created time.Time // the origin of os.clock

	scriptGlobals   *lua.Table
	functionGlobals *lua.Table
	loadGlobals     *lua.Table // of a library while it registers its functions

	loaded map[*Library][]Function
	args   [][]byte // scratch of words, in text
	text   []byte

	// Of the run in progress.
	host       Host
	version    int         // of the protocol
	registered *[]Function // by the library that is being run
	chance     *rand.Rand  // nil: not asked yet
	json       cjson
}

// keptText is the longest command whose memory is used again.
const keptText = 64 << 10

// NewEngine makes an interpreter with its libraries.
func NewEngine() *Engine {
	e := &Engine{l: lua.New(), created: time.Now()}
	e.open()
	return e
}

// Run executes a program and writes its result, or its error, as the reply.
func (e *Engine) Run(ctx context.Context, p *Program, keys, args [][]byte, host Host, w *resp.Writer) {
	defer e.setArguments(lua.Nil(), lua.Nil())
	e.reply(ctx, p.SHA, scriptChunk, host, w, func() lua.Value {
		e.setArguments(stringList(e.l, keys), stringList(e.l, args))
		e.l.SetGlobals(e.scriptGlobals)
		return e.l.Call(p.main)
	})
}

// setArguments sets the only globals that differ from run to run.
func (e *Engine) setArguments(keys, args lua.Value) {
	e.scriptGlobals.ReadOnly = false
	e.l.SetField(e.scriptGlobals, "KEYS", keys)
	e.l.SetField(e.scriptGlobals, "ARGV", args)
	e.scriptGlobals.ReadOnly = true
}

// run calls f with default settings. See lua.Thread.Run for allowance and the errors.
func (e *Engine) run(ctx context.Context, host Host, allowance int64, f func()) error {
	e.host, e.version, e.chance, e.json = host, 2, nil, jsonDefaults
	defer func() { e.host = nil }()
	return e.l.Run(ctx, allowance, f)
}

// reply runs f and writes its result, or why it has failed.
func (e *Engine) reply(
	ctx context.Context, name, chunk string, host Host, w *resp.Writer, f func() lua.Value,
) {
	start, overflowed := w.Len(), w.Overflow()
	// Garbage is not limited. The owner of ctx watches the live memory; see ErrMemory.
	err := e.run(ctx, host, lua.Unlimited, func() {
		e.answer(w, f(), 0)
		e.l.Poll()
	})
	if err == nil || overflowed { // Truncate would clear an overflow of the enclosing transaction
		return
	}
	w.Truncate(start)
	if ctx.Err() != nil {
		w.Error(ended(ctx))
		return
	}
	text, line := describe(err)
	w.Error(fmt.Sprintf("%s script: %s, on @%s:%d.", text, name, chunk, line))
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
func describe(err error) (text string, line int) {
	var raised *lua.Error
	if !errors.As(err, &raised) {
		return "ERR " + oneLine(err.Error()), 0
	}
	t, ok := raised.Value.AsTable()
	if !ok {
		return "ERR " + oneLine(raised.Error()), raised.Line
	}
	if text, _ = t.Field("err").ToString(); text == "" {
		text = "ERR unknown error"
	}
	return oneLine(text), raised.Line
}

// maxLine is the length at which a status, an error or a log message is cut.
const maxLine = 1 << 20

var lineEnds = strings.NewReplacer("\r", " ", "\n", " ")

func oneLine(s string) string { return lineEnds.Replace(s[:min(len(s), maxLine)]) }
