package syncset

import (
	"testing"
	"testing/synctest"
	"time"
)

// R34
func TestProbationGrowsWhileStandbyKeepsFailing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := probation{}
		for i, step := range []struct{ healthy, want time.Duration }{
			{0, 2}, {3, 4}, {3, 8}, {3, 16}, {3, 16}, {60, 2},
		} {
			<-time.After(step.healthy * time.Second)
			p.begin([]string{"b"})
			began := time.Now()
			for p.has("b") {
				<-time.After(time.Second)
				p["b"].observe(false, 2*time.Second)
			}
			if took := time.Since(began); took != step.want*time.Second {
				t.Errorf("probation %d took %v", i, took)
			}
		}
	})
}
