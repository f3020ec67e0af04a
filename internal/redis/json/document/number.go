package document

import (
	"bytes"
	"errors"
	"math"
	"math/big"
	"strconv"
)

var (
	errRange     = errors.New("number out of range")
	errOverflow  = errors.New("numeric overflow")
	errNotFinite = errors.New("result is not a number")
)

func isInteger(number []byte) bool {
	for _, c := range number {
		if !startsNumber(c) {
			return false
		}
	}
	return true
}

// appendNumber appends the normalized form of a valid number.
func appendNumber(dst, number []byte) ([]byte, error) {
	if isInteger(number) && string(number) != "-0" && fits64Bits(number) {
		return append(dst, number...), nil
	}
	f, err := strconv.ParseFloat(string(number), 64)
	if err != nil {
		return nil, errRange
	}
	return AppendFloat(dst, f), nil
}

func fits64Bits(integer []byte) bool {
	limit := "18446744073709551615"
	if integer[0] == '-' {
		limit = "-9223372036854775808"
	}
	return len(integer) < len(limit) || (len(integer) == len(limit) && string(integer) <= limit)
}

// AppendFloat appends the shortest text that identifies a finite float, and that does not look like
// an integer: 1.5, 1000.0, 1e308.
func AppendFloat(dst []byte, f float64) []byte {
	var buffer [32]byte
	if size := math.Abs(f); size == 0 || (1e-5 <= size && size < 1e16) {
		text := strconv.AppendFloat(buffer[:0], f, 'f', -1, 64)
		if isInteger(text) {
			text = append(text, ".0"...)
		}
		return append(dst, text...)
	}
	digits, exponent, _ := bytes.Cut(strconv.AppendFloat(buffer[:0], f, 'e', -1, 64), []byte("e"))
	dst = append(append(dst, digits...), 'e')
	if exponent[0] == '-' {
		dst = append(dst, '-')
	}
	return append(dst, bytes.TrimLeft(exponent, "+-0")...)
}

// Package strconv parses a subnormal number with arbitrary precision.
const (
	minNormalFloat = 0x1p-1022
	subnormalWork  = 32 << 10
)

// Float64 returns a number, rounded if it is a large integer.
func (v Value) Float64() float64 {
	f, _ := strconv.ParseFloat(string(v.Text()), 64) // normalized text is in range
	if f != 0 && math.Abs(f) < minNormalFloat {
		v.doc.budget.Spend(subnormalWork)
	}
	return f
}

func (v Value) integer() *big.Int {
	n, _ := new(big.Int).SetString(string(v.Text()), 10)
	return n
}

// Operator is an arithmetic operation.
type Operator int

// The operators.
const (
	Add Operator = iota
	Multiply
	Power
)

// Apply combines two numbers. The result is an Integer if both are.
func (op Operator) Apply(a, b Value) (Literal, error) {
	if a.Kind() == Integer && b.Kind() == Integer {
		return op.onIntegers(a.integer(), b.integer())
	}
	x, y := a.Float64(), b.Float64()
	switch op {
	case Add:
		x += y
	case Multiply:
		x *= y
	case Power:
		x = math.Pow(x, y)
	}
	if math.IsInf(x, 0) || math.IsNaN(x) {
		return Literal{}, errNotFinite
	}
	return Literal{Text: AppendFloat(nil, x)}, nil
}

func (op Operator) onIntegers(x, y *big.Int) (Literal, error) {
	unsigned := !x.IsInt64()
	switch op {
	case Add:
		x.Add(x, y)
	case Multiply:
		x.Mul(x, y)
	case Power:
		if y.Sign() < 0 {
			return Literal{}, errors.New("the power of an integer is not an integer: write the exponent as a float, such as -1.0")
		}
		if x.BitLen() > 1 && y.Uint64() > 64 {
			return Literal{}, errOverflow
		}
		x.Exp(x, y, nil)
	}
	if x.IsInt64() || (unsigned && x.IsUint64()) {
		return Literal{Text: x.Append(nil, 10)}, nil
	}
	return Literal{}, errOverflow
}

// LosesDigits reports whether valid JSON has a number with more digits than 64 bits can hold.
func LosesDigits(text []byte) bool {
	const floatDigits = 17
	for i := 0; i < len(text); i++ {
		if text[i] != '"' && !startsNumber(text[i]) {
			continue
		}
		scalar := text[i:endOfScalar(text, i)]
		i += len(scalar) - 1
		if len(scalar) <= floatDigits || scalar[0] == '"' || (isInteger(scalar) && fits64Bits(scalar)) {
			continue
		}
		digits, _, _ := bytes.Cut(bytes.ToLower(scalar), []byte("e"))
		if digits = bytes.Trim(digits, "-0."); len(digits)-bytes.Count(digits, []byte(".")) > floatDigits {
			return true
		}
	}
	return false
}
