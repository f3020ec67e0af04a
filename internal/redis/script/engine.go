package script

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"repld/internal/base/lru"
	"repld/internal/lua"
	"repld/internal/redis/resp"
)

// Host executes the commands that a script calls.
type Host interface {
	// Call executes a command and returns its reply. args and the reply are valid until the next
	// call.
	Call(args [][]byte) []byte
	// SetProtocol sets the RESP version of the replies from Call. Each script starts with version
	// 2.
	SetProtocol(version int)
	// Allows reports whether the script's user may execute a command. known is false if the command
	// does not exist.
	Allows(args [][]byte) (yes, known bool)
	// Log receives a message from redis.log. level ranges from 0 (debug) to 3 (warning).
	Log(level int, line string)
}

// AllocationWatcher is a [Host] that learns of large allocations in time to cancel the script.
// Small allocations are reported together.
type AllocationWatcher interface {
	BeforeLargeAllocation(bytes int)
}

// Engine runs scripts, one at a time.
type Engine struct {
	l            *lua.Thread
	created      time.Time // the origin of os.clock
	redisVersion string
	reported     resp.Version // redisVersion as a number

	scriptGlobals   *lua.Table
	functionGlobals *lua.Table
	loadGlobals     *lua.Table // used while a library registers its functions

	bytes     int64 // see Bytes
	instances lru.Map[*Library, *instance]
	args      [][]byte // reused by commandArgs; the slices point into text
	text      []byte

	// State of the current run.
	host       Host
	version    int          // RESP version
	registered *functionSet // functions of the library being loaded
	rng        *rand.Rand   // nil until first used
	json       cjson
}

// maxRetainedArgBytes is the size of the largest argument buffer that is kept for reuse.
const maxRetainedArgBytes = 64 << 10

// NewEngine makes an interpreter with its libraries.
func NewEngine() *Engine { return NewEngineFor(resp.DefaultRedisVersion) }

// NewEngineFor is like NewEngine, but reports the given version of Redis to scripts.
func NewEngineFor(redisVersion string) *Engine {
	e := &Engine{l: lua.New(), created: time.Now(), redisVersion: redisVersion, reported: resp.ParseVersion(redisVersion)}
	e.l.OnLargeAllocation(func(bytes int) {
		if w, ok := e.host.(AllocationWatcher); ok {
			w.BeforeLargeAllocation(bytes)
		}
	})
	e.initGlobals()
	e.bytes = e.l.SetupBytes()
	return e
}

// Bytes estimates the memory of the interpreter and its libraries, without that of a run.
func (e *Engine) Bytes() int64 { return e.bytes }

// Run executes a program and writes its result, or its error, as the reply.
func (e *Engine) Run(ctx context.Context, p *Program, keys, args [][]byte, host Host, w *resp.Writer) {
	defer e.setArguments(lua.Nil(), lua.Nil())
	e.runAndReply(ctx, p.SHA, scriptChunk, host, w, func() lua.Value {
		e.setArguments(stringList(e.l, keys), stringList(e.l, args))
		e.l.SetGlobals(e.scriptGlobals)
		return e.l.Call(p.main)
	})
}

// setArguments sets the only globals that differ from run to run.
func (e *Engine) setArguments(keys, args lua.Value) {
	e.scriptGlobals.ReadOnly = false
	e.l.RawSetField(e.scriptGlobals, "KEYS", keys)
	e.l.RawSetField(e.scriptGlobals, "ARGV", args)
	e.scriptGlobals.ReadOnly = true
}

// run calls f with default settings. See lua.Thread.Run for allowance and the errors.
func (e *Engine) run(ctx context.Context, host Host, allowance int64, f func()) error {
	e.host, e.version, e.rng, e.json = host, 2, nil, jsonDefaults
	defer func() { e.host = nil }()
	return e.l.Run(ctx, allowance, f)
}

// runAndReply runs f and writes its result or error to w.
func (e *Engine) runAndReply(
	ctx context.Context, name, chunk string, host Host, w *resp.Writer, f func() lua.Value,
) {
	start, overflowed := w.Len(), w.Overflow()
	// Total allocation is not limited. The owner of ctx monitors the live heap; see ErrMemory.
	err := e.run(ctx, host, lua.Unlimited, func() {
		e.writeValue(w, f(), 0)
		e.l.AbortIfCanceled()
	})
	if err == nil || overflowed { // Truncate would clear an overflow of the enclosing transaction
		return
	}
	w.Truncate(start)
	if ctx.Err() != nil {
		w.Error(canceledReply(ctx))
		return
	}
	text, line := describeError(err)
	w.Error(fmt.Sprintf("%s script: %s, on @%s:%d.", text, name, chunk, line))
}

// Causes for canceling a script's context before its timeout.
var (
	ErrKilled = errors.New("killed")
	ErrMemory = errors.New("too much memory")
)

func canceledReply(ctx context.Context) string {
	switch cause := context.Cause(ctx); {
	case errors.Is(cause, ErrKilled):
		return "ERR Error running script: Script killed by user with SCRIPT KILL. Nothing of it was written."
	case errors.Is(cause, ErrMemory):
		return "ERR the script took too much memory and was ended: nothing of it was written"
	}
	return "ERR the script ran for too long and was ended: nothing of it was written"
}

// describeError returns the reply text and source line for the error that ended a run.
func describeError(err error) (text string, line int) {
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
