package commands

import (
	"cmp"
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/membudget"
	"repld/internal/redis/resp"
	"repld/internal/redis/script"
)

// Scripts holds the script cache, interpreters and limits that the sessions of a server share.
type Scripts struct {
	// Limit is the maximum run time of a script. A script blocks all writes while it runs.
	Limit time.Duration
	// Memory is how many bytes the process heap may grow during a script before the script is
	// stopped. The default is 512 MiB.
	Memory uint64
	// Budget is charged for that growth and for the compiled code. It may be nil.
	Budget *membudget.Budget
	// RedisVersion is the value of redis.REDIS_VERSION. The default is resp.DefaultRedisVersion.
	RedisVersion string
	// Log receives the messages that scripts log, with their level.
	Log func(level int, line string)

	// BusyAfter is how long, in nanoseconds, a script may block writes before new writes are
	// rejected with BUSY. 0 means that they are never rejected.
	BusyAfter atomic.Int64
	writer    atomic.Pointer[scriptRun] // the run that currently blocks writes

	mu        sync.Mutex
	cache     codeCache[cachedScript]
	libraries codeCache[cachedLibrary]
	code      membudget.Charge // for both caches
	running   map[*scriptRun]bool
	engines   []*engine // idle interpreters
}

const maxIdleEngines = 4

// compileError reports invalid source code. Its text is sent to the client.
type compileError struct{ error }

// libraryLoadTimeout is how long a library may take to register its functions.
const libraryLoadTimeout = 500 * time.Millisecond

// loadLibrary returns a compiled library. It calls source only if the library is not cached.
func (s *Scripts) loadLibrary(sha [20]byte, source func() ([]byte, error)) (*script.Library, error) {
	s.mu.Lock()
	cached, ok := s.libraries.get(sha)
	s.mu.Unlock()
	if ok {
		return cached.Library, nil
	}
	text, err := source()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), libraryLoadTimeout)
	defer cancel()
	e := s.acquireEngine()
	defer s.releaseEngine(e)
	b, err := e.Load(ctx, text, &scriptRun{log: s.Log})
	if err != nil {
		return nil, &compileError{err}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.libraries.put(b.SHA, cachedLibrary{b}, s.codeLimit())
	s.chargeCodeLocked()
	return b, nil
}

// ScriptUsage describes what Scripts holds in memory.
type ScriptUsage struct {
	Cached             int   // number of scripts
	Scripts, Libraries int64 // bytes of their source
	Lua                int64 // estimated bytes of the compiled scripts and the idle interpreters
	LuaLibraries       int64 // estimated bytes of the compiled libraries
}

// Usage returns the current use of memory.
func (s *Scripts) Usage() ScriptUsage {
	s.mu.Lock()
	defer s.mu.Unlock()
	scripts, libraries := s.cache.size, s.libraries.size
	u := ScriptUsage{Cached: s.cache.entries.Len(), Scripts: scripts.Source, Lua: scripts.Compiled, Libraries: libraries.Source, LuaLibraries: libraries.Compiled}
	for _, e := range s.engines {
		u.Lua += e.Bytes()
	}
	return u
}

// engine is an interpreter plus the Call through which its scripts execute commands. Both reuse
// their memory between runs.
type engine struct {
	*script.Engine
	call Call
}

func (s *Scripts) acquireEngine() *engine {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := len(s.engines); n > 0 {
		e := s.engines[n-1]
		s.engines = s.engines[:n-1]
		return e
	}
	return &engine{Engine: script.NewEngineFor(cmp.Or(s.RedisVersion, resp.DefaultRedisVersion))}
}

func (s *Scripts) releaseEngine(e *engine) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.releaseEngineLocked(e)
}

func (s *Scripts) releaseEngineLocked(e *engine) {
	if len(s.engines) < maxIdleEngines {
		s.engines = append(s.engines, e)
	}
}

func (s *Scripts) beginRun(r *scriptRun) context.Context {
	ctx, cancel := context.WithCancelCause(context.Background())
	r.scripts = s
	r.used = r.outer.beginScript()
	r.cancel, r.started = cancel, time.Now().Add(-*r.used)
	if r.outer.Txn != nil {
		s.writer.Store(r)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running == nil {
		s.running = map[*scriptRun]bool{}
	}
	s.running[r] = true
	if p := r.outer.Host.ScriptBudget(); p > 0 && p < s.Limit-*r.used {
		r.timer = time.AfterFunc(p, func() { cancel(ErrOverrun) })
	} else {
		r.timer = time.AfterFunc(min(limitCheckInterval, s.Limit-*r.used), func() { s.checkLimits(r) })
	}
	return ctx
}

func (s *Scripts) endRun(r *scriptRun, e *engine) {
	r.cancel(nil)
	*r.used = time.Since(r.started)
	s.writer.CompareAndSwap(r, nil)
	s.mu.Lock()
	delete(s.running, r)
	r.timer.Stop()
	r.charge.Account().Close()
	if !r.outOfMemory {
		s.releaseEngineLocked(e)
	}
	s.mu.Unlock()
	if r.outOfMemory {
		runtime.GC() // otherwise this script's garbage would raise the next script's baseline
	}
}

// BusyError returns a BUSY error if a script has blocked writes for at least BusyAfter, and nil
// otherwise.
func (s *Scripts) BusyError() error {
	r, after := s.writer.Load(), time.Duration(s.BusyAfter.Load())
	if r == nil || after == 0 || time.Since(r.started) < after {
		return nil
	}
	return resp.Errorf("BUSY", "%s", busyMessages[r.function != ""])
}

// busyMessages holds the BUSY texts for a script (false) and a function (true).
var busyMessages = map[bool]string{
	false: "Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.",
	true:  "Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE.",
}

// minKillAge is how long a script must run before it can be killed. A shorter script cannot be the
// one that the client meant to kill.
const minKillAge = 100 * time.Millisecond

// Running reports whether a script or function is running on this node.
func (s *Scripts) Running() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.running) > 0
}

// kill cancels the long-running scripts, or the long-running functions if functions is set. It
// returns an error reply, or "" if it canceled at least one.
func (s *Scripts) kill(functions bool) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	problem := "NOTBUSY No scripts in execution right now."
	for r := range s.running {
		switch {
		case time.Since(r.started) < minKillAge:
		case functions == (r.function != ""):
			r.cancel(script.ErrKilled)
			problem = ""
		case problem != "":
			problem = "BUSY " + busyMessages[r.function != ""]
		}
	}
	return problem
}

// writeRunningFunction describes the longest-running function, or writes null if none is running.
func (s *Scripts) writeRunningFunction(w *resp.Writer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var oldest *scriptRun
	for r := range s.running {
		if r.function != "" && (oldest == nil || r.started.Before(oldest.started)) {
			oldest = r
		}
	}
	if oldest == nil {
		w.Null()
		return
	}
	w.Map(3)
	w.BulkString("name")
	w.BulkString(oldest.function)
	w.BulkString("command")
	w.Array(len(oldest.outer.Args))
	for _, a := range oldest.outer.Args { // Args stays valid because ending the run requires s.mu
		w.Bulk(a)
	}
	w.BulkString("duration_ms")
	w.Int(time.Since(oldest.started).Milliseconds())
}
