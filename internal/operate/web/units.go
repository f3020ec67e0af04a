package web

import (
	"fmt"
	"math"
	"strconv"

	"repld/internal/base/bytesize"
)

// unit formats the values of a chart, and scales its axis.
type unit struct {
	format func(float64) string
	top    func(peak float64) float64 // returns a round, positive value of at least peak
}

var (
	unitCount   = unit{formatCount, roundUpFrom(10)}
	unitLatency = unit{formatSeconds, roundUpFrom(0.001)}
	unitAge     = unit{formatSeconds, roundUpFrom(10)}
	unitShare   = unit{formatShare, func(float64) float64 { return 1 }}
	unitBytes   = unit{
		func(v float64) string { return bytesize.Format(int64(v)) },
		func(peak float64) float64 { return math.Exp2(math.Ceil(math.Log2(max(1.05*peak, 1<<20)))) },
	}
)

func (u unit) text(v float64) string {
	if math.IsNaN(v) {
		return noValue
	}
	return u.format(v)
}

// roundUpFrom scales an axis to 1, 2 or 5 times a power of ten. least keeps noise small.
func roundUpFrom(least float64) func(float64) float64 {
	return func(peak float64) float64 {
		for power := least; ; power *= 10 {
			for _, step := range []float64{1, 2, 5} {
				if step*power >= peak {
					return step * power
				}
			}
		}
	}
}

// formatCount separates thousands, and shows a fraction only for a small rate.
func formatCount(v float64) string {
	if v < 10 {
		return strconv.FormatFloat(math.Round(10*v)/10, 'f', -1, 64)
	}
	digits := strconv.FormatFloat(v, 'f', 0, 64)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

func formatSeconds(v float64) string {
	switch {
	case v == 0:
		return "0 s"
	case v < 0.01:
		return fmt.Sprintf("%.2f ms", 1000*v)
	case v < 1:
		return fmt.Sprintf("%.0f ms", 1000*v)
	}
	return formatCount(v) + " s"
}

// formatShare rounds down, so that only everything is 100%.
func formatShare(v float64) string {
	return strconv.FormatFloat(math.Floor(1000*v+1e-6)/10, 'f', -1, 64) + "%"
}

// formatKnown formats a number that is nil if it is unknown.
func formatKnown(n *int64) string {
	if n == nil {
		return noValue
	}
	return formatCount(float64(*n))
}
