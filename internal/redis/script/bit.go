package script

import (
	"fmt"
	"math"
	"math/bits"

	"repld/internal/lua"
)

// bitLibrary works on 32-bit integers.
func bitLibrary(l *lua.Thread) *lua.Table {
	arg := func(l *lua.Thread, i int) uint32 {
		// The addition rounds to an integer and leaves it in the low bits of the mantissa.
		return uint32(math.Float64bits(l.CheckNumber(i) + (1<<52 + 1<<51)))
	}
	push := func(l *lua.Thread, v uint32) int { return l.Return(lua.Int(int(int32(v)))) }
	fold := func(op func(a, b uint32) uint32) lua.Native {
		return func(l *lua.Thread) int {
			v := arg(l, 1)
			for i := 2; i <= l.NumArgs(); i++ {
				v = op(v, arg(l, i))
			}
			return push(l, v)
		}
	}
	shift := func(op func(v uint32, n int) uint32) lua.Native {
		return func(l *lua.Thread) int { return push(l, op(arg(l, 1), int(arg(l, 2)&31))) }
	}
	return l.NewLibrary(map[string]lua.Native{
		"tobit":   func(l *lua.Thread) int { return push(l, arg(l, 1)) },
		"bnot":    func(l *lua.Thread) int { return push(l, ^arg(l, 1)) },
		"bswap":   func(l *lua.Thread) int { return push(l, bits.ReverseBytes32(arg(l, 1))) },
		"band":    fold(func(a, b uint32) uint32 { return a & b }),
		"bor":     fold(func(a, b uint32) uint32 { return a | b }),
		"bxor":    fold(func(a, b uint32) uint32 { return a ^ b }),
		"lshift":  shift(func(v uint32, n int) uint32 { return v << n }),
		"rshift":  shift(func(v uint32, n int) uint32 { return v >> n }),
		"arshift": shift(func(v uint32, n int) uint32 { return uint32(int32(v) >> n) }),
		"rol":     shift(bits.RotateLeft32),
		"ror":     shift(func(v uint32, n int) uint32 { return bits.RotateLeft32(v, -n) }),
		"tohex": func(l *lua.Thread) int {
			n, digits := l.OptInt(2, 8), "%0*x"
			if n < 0 {
				n, digits = -n, "%0*X"
			}
			n = min(n, 8)
			text := fmt.Sprintf(digits, 8, arg(l, 1))
			return l.Return(lua.String(text[8-n:]))
		},
	})
}
