package document

import (
	"math"
	"strconv"
)

// Precision is a binary floating-point format, in which Redis can store an array of numbers.
type Precision struct {
	bits        int // of the significand, with the implicit one
	maxExponent int // all numbers are below 2 to this power
}

// The formats.
var (
	Float16  = Precision{11, 16}
	BFloat16 = Precision{8, 128}
	Float32  = Precision{24, 128}
	Float64  = Precision{53, 1024}
)

// Round returns the number with the fewest decimal digits that equals f in this format. It never
// shortens a whole number, or one that 16 bits hold exactly: Redis packs those without being asked.
func (p Precision) Round(f float64) (float64, error) {
	want := p.nearest(f)
	if _, exponent := math.Frexp(want); exponent > p.maxExponent || math.IsInf(want, 0) || math.IsNaN(want) {
		return 0, errRange
	}
	switch {
	case want == math.Trunc(want), want == f && p != Float32:
		return want, nil
	case p == Float32:
		return strconv.ParseFloat(strconv.FormatFloat(want, 'e', -1, 32), 64)
	}
	for digits := 0; ; digits++ {
		short, err := strconv.ParseFloat(strconv.FormatFloat(want, 'e', digits, 64), 64)
		if err != nil || p.nearest(short) == want {
			return short, err
		}
	}
}

func (p Precision) nearest(f float64) float64 {
	_, exponent := math.Frexp(f)
	unit := max(exponent, 3-p.maxExponent) - p.bits // subnormal numbers have fewer bits
	return math.Ldexp(math.RoundToEven(math.Ldexp(f, -unit)), unit)
}

// RoundArrays rounds the arrays in l that hold only numbers, and at least one Float.
func (p Precision) RoundArrays(l Literal) (Literal, error) {
	var b Budget
	err := b.Run(func() error {
		d := New(l.Text, &b)
		if err := p.roundArrays(d.Root()); err != nil {
			return err
		}
		l.Text = d.Edited()
		return nil
	})
	return l, err
}

func (p Precision) roundArrays(v Value) error {
	numbers, floats := v.Kind() == Array, false
	for _, child := range v.Children() {
		numbers = numbers && child.IsNumber()
		floats = floats || child.Kind() == Float
		if err := p.roundArrays(child); err != nil {
			return err
		}
	}
	if !numbers || !floats {
		return nil
	}
	text := []byte("[")
	for _, number := range v.Children() {
		f, err := p.Round(number.Float64())
		if err != nil {
			return err
		}
		text = append(AppendFloat(text, f), ',')
	}
	v.Set(Literal{Text: append(text[:len(text)-1], ']')})
	return nil
}
