package server

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"repld/test/support/bubble"
)

func TestSmallSetsOfIntegersAreSorted(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		pair := newSimulatedPair(t)
		p := pair.connect(pair.active)
		p.pipeline("SADD a 30 -5 100 9", "SADD b 100 7 30", "SADD text 1 -0 +2 03")
		expect(t, p.pipeline("SMEMBERS a", "SINTER a b", "SUNION a b", "SDIFF b text", "SUNION text"),
			`["-5" "9" "30" "100"]`, `["30" "100"]`, `["-5" "7" "9" "30" "100"]`,
			`["7" "30" "100"]`, `["1" "-0" "+2" "03"]`)

		var members []string // too many for the packed form
		for i := range 512 {
			members = append(members, fmt.Sprint(i*1001))
		}
		sorted := fmt.Sprintf("%q", members)
		slices.Reverse(members)
		p.do("SADD rows " + strings.Join(members, " "))
		expect(t, p.pipeline("SMEMBERS rows", "SSCAN rows 0"), sorted, `["0" `+sorted+"]")
		if n := len(strings.Fields(p.do("SUNION rows a"))); n != 516 {
			t.Errorf("a larger union has %d members", n)
		}
	})
}
