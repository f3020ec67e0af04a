package script

import (
	"time"

	"repld/internal/lua"
)

// initGlobals builds the global tables for scripts, for functions and for loading libraries.
func (e *Engine) initGlobals() {
	l, common := e.l, e.l.Globals()
	numbers, _ := common.Field("math").AsTable()
	l.RawSetField(numbers, "random", lua.Native(e.mathRandom).Value())
	l.RawSetField(numbers, "randomseed", lua.Native(e.mathRandomSeed).Value())
	l.RawSetField(common, "pcall", lua.Native(pcall).Value())
	l.RawSetField(common, "os", l.NewLibrary(map[string]lua.Native{"clock": e.osClock}).Value())
	l.RawSetField(common, "cjson", e.json.newLibrary(l).Value())
	l.RawSetField(common, "cmsgpack", msgpackLibrary(l).Value())
	l.RawSetField(common, "struct", structLibrary(l).Value())
	l.RawSetField(common, "bit", bitLibrary(l).Value())
	e.setAPI(common, e.redisAPI())
	e.functionGlobals = common

	e.scriptGlobals = l.NewTable(0, 0)
	for name, v := range l.Pairs(common) {
		l.RawSet(e.scriptGlobals, name, v)
	}
	l.RawSetField(e.scriptGlobals, "_G", e.scriptGlobals.Value())
	// With these keys present, a run never resizes the table, which an interruption could damage.
	e.setArguments(lua.Bool(false), lua.Bool(false))

	loadAPI := e.registrationAPI()
	e.loadGlobals = l.NewTable(0, 0)
	e.setAPI(e.loadGlobals, loadAPI)

	strict := l.NewLibrary(map[string]lua.Native{"__index": missingGlobal})
	strict.ReadOnly = true
	for _, t := range []*lua.Table{e.scriptGlobals, e.functionGlobals, e.loadGlobals, loadAPI} {
		t.Meta, t.ReadOnly = strict, true
		for _, v := range l.Pairs(t) {
			if library, ok := v.AsTable(); ok {
				library.ReadOnly = true
			}
		}
	}
}

// setAPI makes the server's library available under the names that Redis and Valkey give it.
func (e *Engine) setAPI(globals, api *lua.Table) {
	e.l.RawSetField(globals, "redis", api.Value())
	e.l.RawSetField(globals, "server", api.Value())
}

func missingGlobal(l *lua.Thread) int {
	panic(l.Errorf("Script attempted to access nonexistent global variable '%.200s'", l.CheckString(2)))
}

// pcall is the Redis variant of pcall. For an error table, such as redis.call raises, it returns
// the error text.
func pcall(l *lua.Thread) int {
	n := lua.PCall(l)
	t, ok := l.Arg(2).AsTable()
	if l.Arg(1).Truthy() || !ok {
		return n
	}
	text := t.Field("err")
	if _, ok := text.ToString(); ok {
		return l.Return(lua.Bool(false), text)
	}
	return n + l.Return(text) // Redis returns the field as a third result
}

// osClock implements os.clock. It measures elapsed time, because the CPU time of the process
// includes the work of other threads.
func (e *Engine) osClock(l *lua.Thread) int {
	return l.Return(lua.Number(time.Since(e.created).Seconds()))
}
