package script

import (
	"fmt"
	"math/bits"

	lua "github.com/yuin/gopher-lua"
)

// bitLibrary works on 32-bit integers.
func bitLibrary(l *lua.LState) *lua.LTable {
	arg := func(l *lua.LState, i int) uint32 { return uint32(int64(l.CheckNumber(i))) }
	push := func(l *lua.LState, v uint32) int { l.Push(lua.LNumber(int32(v))); return 1 }
	fold := func(op func(a, b uint32) uint32) lua.LGFunction {
		return func(l *lua.LState) int {
			v := arg(l, 1)
			for i := 2; i <= l.GetTop(); i++ {
				v = op(v, arg(l, i))
			}
			return push(l, v)
		}
	}
	shift := func(op func(v uint32, n int) uint32) lua.LGFunction {
		return func(l *lua.LState) int { return push(l, op(arg(l, 1), int(arg(l, 2)&31))) }
	}
	return l.SetFuncs(l.NewTable(), map[string]lua.LGFunction{
		"tobit":   func(l *lua.LState) int { return push(l, arg(l, 1)) },
		"bnot":    func(l *lua.LState) int { return push(l, ^arg(l, 1)) },
		"bswap":   func(l *lua.LState) int { return push(l, bits.ReverseBytes32(arg(l, 1))) },
		"band":    fold(func(a, b uint32) uint32 { return a & b }),
		"bor":     fold(func(a, b uint32) uint32 { return a | b }),
		"bxor":    fold(func(a, b uint32) uint32 { return a ^ b }),
		"lshift":  shift(func(v uint32, n int) uint32 { return v << n }),
		"rshift":  shift(func(v uint32, n int) uint32 { return v >> n }),
		"arshift": shift(func(v uint32, n int) uint32 { return uint32(int32(v) >> n) }),
		"rol":     shift(bits.RotateLeft32),
		"ror":     shift(func(v uint32, n int) uint32 { return bits.RotateLeft32(v, -n) }),
		"tohex": func(l *lua.LState) int {
			n, digits := l.OptInt(2, 8), "%0*x"
			if n < 0 {
				n, digits = -n, "%0*X"
			}
			n = min(n, 8)
			text := fmt.Sprintf(digits, 8, arg(l, 1))
			l.Push(lua.LString(text[8-n:]))
			return 1
		},
	})
}
