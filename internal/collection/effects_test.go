package collection

import (
	"encoding/binary"
	"math"
	"testing"

	"repld/internal/kv/layout"
)

func TestDecodedScoresHaveTheFormOfReplies(t *testing.T) {
	name := new(head).memberRowName(layout.NameScore, []byte("m"))
	for want, score := range map[string]float64{
		"1234567": 1234567, "1700000000.25": 1700000000.25, "inf": math.Inf(1), "1e+30": 1e30,
	} {
		e, _ := DecodeElement(name, binary.BigEndian.AppendUint64(nil, math.Float64bits(score)))
		if string(e.Value) != want {
			t.Errorf("got %s, want %s", e.Value, want)
		}
	}
}
