package resp

import (
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
)

// The texts are those of Redis 7.4.
func TestAppendDouble(t *testing.T) {
	for text := range strings.FieldsSeq(`19.99 0.1 -0.3333333333333333 0.30000000000000004 1234567.125 0.00001 1e-7
		1.234e-6 -1.2345e-7 1.2345678901234567e-4 5e-324 100000000 1000000000000000000 4611686018427387904
		9223372036854776000 1e+19 123456789012345690000000 1.5e+300 0 -0 inf -inf`) {
		v, err := strconv.ParseFloat(text, 64)
		if got := string(AppendDouble(nil, v, Redis72)); err != nil || got != text {
			t.Errorf("%s is written as %s (%v)", text, got, err)
		}
	}
}

func TestDoublesKeepTheirValue(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 10_000 {
		v := r.NormFloat64() * math.Pow10(r.IntN(60)-30)
		for _, as := range []Version{Redis70, Redis72} {
			if back, err := strconv.ParseFloat(string(AppendDouble(nil, v, as)), 64); err != nil || back != v {
				t.Fatalf("%b becomes %b in version %x (%v)", v, back, as, err)
			}
		}
	}
}
