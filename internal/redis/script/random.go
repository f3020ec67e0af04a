package script

import (
	"math"
	"math/rand/v2"

	"repld/internal/lua"
)

// mathRandom implements math.random. Each run gets a new random seed unless the script sets one.
func (e *Engine) mathRandom(l *lua.Thread) int {
	if e.rng == nil {
		e.rng = rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))
	}
	lo, hi := 1.0, 0.0
	switch l.NumArgs() {
	case 0:
		return l.Return(lua.Number(e.rng.Float64()))
	case 1:
		hi = math.Trunc(l.CheckNumber(1))
	case 2:
		lo, hi = math.Trunc(l.CheckNumber(1)), math.Trunc(l.CheckNumber(2))
	default:
		panic(l.Errorf("wrong number of arguments"))
	}
	if lo > hi {
		panic(l.ArgError(l.NumArgs(), "interval is empty"))
	}
	return l.Return(lua.Number(math.Floor(e.rng.Float64()*(hi-lo+1)) + lo))
}

// mathRandomSeed implements math.randomseed. The seed applies until the script ends.
func (e *Engine) mathRandomSeed(l *lua.Thread) int {
	e.rng = rand.New(rand.NewPCG(uint64(lua.ToInt64(l.CheckNumber(1))), 0))
	return 0
}
