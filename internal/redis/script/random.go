package script

import (
	"math"
	"math/rand/v2"

	lua "github.com/yuin/gopher-lua"
)

// random is math.random. A script that gives no seed finds a new one.
func (e *Engine) random(l *lua.LState) int {
	if e.chance == nil {
		e.chance = rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))
	}
	lo, hi := 1.0, 0.0
	switch l.GetTop() {
	case 0:
		l.Push(lua.LNumber(e.chance.Float64()))
		return 1
	case 1:
		hi = math.Trunc(float64(l.CheckNumber(1)))
	case 2:
		lo, hi = math.Trunc(float64(l.CheckNumber(1))), math.Trunc(float64(l.CheckNumber(2)))
	default:
		l.RaiseError("wrong number of arguments")
	}
	if lo > hi {
		l.ArgError(l.GetTop(), "interval is empty")
	}
	l.Push(lua.LNumber(math.Floor(e.chance.Float64()*(hi-lo+1)) + lo))
	return 1
}

// seed is math.randomseed: the same seed gives the same numbers, until the script ends.
func (e *Engine) seed(l *lua.LState) int {
	v, ok := numberOf(l.Get(1))
	if !ok {
		l.TypeError(1, lua.LTNumber)
	}
	e.chance = rand.New(rand.NewPCG(uint64(int64(v)), 0))
	return 0
}
