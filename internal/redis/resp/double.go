package resp

import (
	"bytes"
	"math"
	"strconv"
)

// AppendDouble appends the text that a version of Redis gives for v. Before 7.2, that has 17
// significant digits. Later versions write as few digits as identify the number.
func AppendDouble(b []byte, v float64, as Version) []byte {
	switch {
	case math.IsInf(v, 1):
		return append(b, "inf"...)
	case math.IsInf(v, -1):
		return append(b, "-inf"...)
	case math.IsNaN(v):
		return append(b, "nan"...)
	case v == 0 || as.Before(Redis72):
		return strconv.AppendFloat(b, v, 'g', 17, 64)
	case v == math.Trunc(v) && math.Abs(v) <= 1<<62:
		return strconv.AppendInt(b, int64(v), 10)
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
