package lua

import (
	"math"
	"strconv"
)

const radiansPerDegree = float64(math.Pi) / 180

// mathLibrary lacks random and randomseed, whose state the embedding program manages.
func mathLibrary(t *Thread) *Table {
	library := t.NewLibrary(map[string]Native{
		"abs":   unaryMath(math.Abs),
		"acos":  unaryMath(math.Acos),
		"asin":  unaryMath(math.Asin),
		"atan":  unaryMath(math.Atan),
		"atan2": binaryMath(math.Atan2),
		"ceil":  unaryMath(math.Ceil),
		"cos":   unaryMath(math.Cos),
		"cosh":  unaryMath(math.Cosh),
		"deg":   unaryMath(func(x float64) float64 { return x / radiansPerDegree }),
		"exp":   unaryMath(exp),
		"floor": unaryMath(math.Floor),
		"fmod":  mathFmod,
		"frexp": mathFrexp,
		"ldexp": mathLdexp,
		"log":   unaryMath(naturalLog),
		"log10": unaryMath(log10),
		"max":   extremum(func(a, b float64) bool { return a > b }),
		"min":   extremum(func(a, b float64) bool { return a < b }),
		"mod":   mathFmod,
		"modf":  mathModf,
		"pow":   binaryMath(pow),
		"rad":   unaryMath(func(x float64) float64 { return x * radiansPerDegree }),
		"sin":   unaryMath(math.Sin),
		"sinh":  unaryMath(math.Sinh),
		"sqrt":  unaryMath(math.Sqrt),
		"tan":   unaryMath(math.Tan),
		"tanh":  unaryMath(math.Tanh),
	})
	t.RawSetField(library, "huge", Number(math.Inf(1)))
	t.RawSetField(library, "pi", Number(math.Pi))
	return library
}

func unaryMath(f func(float64) float64) Native {
	return func(t *Thread) int { return t.Return(Number(f(t.CheckNumber(1)))) }
}

func binaryMath(f func(a, b float64) float64) Native {
	return func(t *Thread) int { return t.Return(Number(f(t.CheckNumber(1), t.CheckNumber(2)))) }
}

func extremum(better func(a, b float64) bool) Native {
	return func(t *Thread) int {
		best := t.CheckNumber(1)
		for i := 2; i <= t.NumArgs(); i++ {
			if n := t.CheckNumber(i); better(n, best) {
				best = n
			}
		}
		return t.Return(Number(best))
	}
}

// mathFmod charges for the loop in math.Mod, which runs up to once for each bit of the quotient.
func mathFmod(t *Thread) int {
	x, y := t.CheckNumber(1), t.CheckNumber(2)
	_, xExponent := math.Frexp(x)
	_, yExponent := math.Frexp(y)
	t.ChargeSteps(max(xExponent-yExponent, 0))
	return t.Return(Number(math.Mod(x, y)))
}

func mathFrexp(t *Thread) int {
	fraction, exponent := math.Frexp(t.CheckNumber(1))
	return t.Return(Number(fraction), Int(exponent))
}

func mathLdexp(t *Thread) int {
	return t.Return(Number(math.Ldexp(t.CheckNumber(1), t.CheckInt(2))))
}

func mathModf(t *Thread) int {
	n := t.CheckNumber(1)
	whole, fraction := math.Modf(n)
	if math.IsInf(n, 0) {
		fraction = 0
	}
	return t.Return(Number(whole), Number(math.Copysign(fraction, n)))
}

// exp avoids the largest arguments of math.Exp, which overflows too early on amd64.
func exp(x float64) float64 {
	if x > 709 {
		return math.Exp(x-1) * math.E
	}
	return math.Exp(x)
}

// naturalLog scales subnormal numbers, for which math.Log is wrong on amd64.
func naturalLog(x float64) float64 {
	if x > 0 && x < 0x1p-1022 {
		return math.Log(x*0x1p52) - 52*math.Ln2
	}
	return math.Log(x)
}

// log10 is exact for powers of ten, as in C. Scripts count digits with it.
func log10(x float64) float64 {
	result := naturalLog(x) * (1 / math.Ln10)
	if n := math.Round(result); math.Abs(n-result) < 1e-9 && n >= -308 {
		// math.Pow10 is not correctly rounded for large exponents.
		if power, _ := strconv.ParseFloat("1e"+strconv.Itoa(int(n)), 64); power == x {
			return n
		}
	}
	return result
}

// pow computes integer powers with twice the precision and rounds once, to agree with C. math.Pow
// rounds after each multiplication.
func pow(x, y float64) float64 {
	estimate := math.Pow(x, y)
	inRange := math.Abs(estimate) > 1e-290 && math.Abs(estimate) < 1e290
	if !inRange || y != math.Trunc(y) || math.Abs(y) > math.MaxInt32 {
		return estimate
	}
	result, square := doubleDouble{high: 1}, doubleDouble{high: x}
	if y < 0 {
		square = doubleDouble{1 / x, math.FMA(-x, 1/x, 1) / x}
	}
	for n := int(math.Abs(y)); n > 0; n, square = n/2, square.times(square) {
		if n%2 == 1 {
			result = result.times(square)
		}
	}
	return result.high
}

// doubleDouble is the number high + low, where low is the rounding error of high.
type doubleDouble struct{ high, low float64 }

func (a doubleDouble) times(b doubleDouble) doubleDouble {
	product := float64(a.high * b.high) // the conversion prevents a fused multiply-add
	rest := math.FMA(a.high, b.high, -product) + a.high*b.low + a.low*b.high
	high := product + rest
	return doubleDouble{high, rest - (high - product)}
}
