// Package floattext formats floating-point numbers as Redis does from version 7.2.
package floattext

import (
	"bytes"
	"math"
	"strconv"
)

// Append appends as few digits as identify v.
func Append(b []byte, v float64) []byte {
	switch {
	case v == 0 && math.Signbit(v):
		return append(b, "-0"...)
	case math.Abs(v) <= 1<<62 && v == float64(int64(v)):
		return strconv.AppendInt(b, int64(v), 10)
	case math.IsInf(v, 1):
		return append(b, "inf"...)
	case math.IsInf(v, -1):
		return append(b, "-inf"...)
	case math.IsNaN(v):
		return append(b, "nan"...)
	}
	return appendShortest(b, v)
}

// appendShortest appends the shortest digits of v. It uses an exponent for an integer that ends in
// more than 7 zeros, and for a number with more than 6 decimals that is below 0.001 or from 10,000.
func appendShortest(b []byte, v float64) []byte {
	var scratch [32]byte
	mantissa, suffix, _ := bytes.Cut(strconv.AppendFloat(scratch[:0], math.Abs(v), 'e', -1, 64), []byte("e"))
	exponent, _ := strconv.Atoi(string(suffix))
	last := exponent - max(len(mantissa)-2, 0) // the power of ten of the last digit
	if last >= 0 && last < 8 || last < 0 && (last > -7 || -4 < exponent && exponent < 4) {
		return strconv.AppendFloat(b, v, 'f', -1, 64)
	}
	if v < 0 {
		b = append(b, '-')
	}
	b = append(append(b, mantissa...), 'e', suffix[0])
	return strconv.AppendInt(b, int64(max(exponent, -exponent)), 10)
}
