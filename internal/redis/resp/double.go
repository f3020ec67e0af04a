package resp

import (
	"math"
	"strconv"

	"repld/internal/base/floattext"
)

// AppendDouble appends the text that a version of Redis gives for v. Before 7.2, that has 17
// significant digits. Later versions write as few digits as identify the number.
func AppendDouble(b []byte, v float64, as Version) []byte {
	if as.Before(Redis72) && !math.IsInf(v, 0) && !math.IsNaN(v) {
		return strconv.AppendFloat(b, v, 'g', 17, 64)
	}
	return floattext.Append(b, v)
}
