package failover

import (
	"slices"
	"testing"
)

// checkRefusals requires a reason and a remedy for each of the texts.
func checkRefusals(t *testing.T, refusals []Refusal, texts []string) {
	t.Helper()
	untyped := func(r Refusal) bool {
		return r.Reason == "" || r.Fact == "" || (r.Remedy == "" && r.Reason != ReasonUnfit)
	}
	if !slices.Equal(RefusalTexts(refusals), texts) || slices.ContainsFunc(refusals, untyped) {
		t.Fatalf("the texts %q have the refusals %#v", texts, refusals)
	}
}

// A plan says that it needs consent exactly if consent turns its refusal into a promotion.
func TestDecideSaysWhetherConsentHelps(t *testing.T) {
	seen := map[bool]int{}
	eachOneEpoch(func(c oneEpoch, _ bool) {
		if c.n > 3 {
			return
		}
		for candidate := range c.n {
			for k := range c.n {
				s := c.decisionInput(candidate, true)
				s.Next.K = k
				plain := Decide(s)
				s.AllowDataLoss = true
				forced := Decide(s)
				helps := forced.Allowed && !plain.Allowed
				if plain.NeedsConsent() != helps || forced.NeedsConsent() != helps || forced.Allowed != (forced.Refusals == nil) {
					t.Fatalf("%+v, candidate %s:\nwithout consent %+v\nwith consent %+v", c, names[candidate], plain, forced)
				}
				if !plain.Allowed {
					checkRefusals(t, plain.Refusals, plain.Reasons)
					seen[helps]++
				}
			}
		}
	})
	if seen[true] == 0 || seen[false] == 0 {
		t.Errorf("refusals by whether consent helps: %v", seen)
	}
}
