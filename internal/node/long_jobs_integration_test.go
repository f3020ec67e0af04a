//go:build integration

package node

import (
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

func TestVerifyWaitsWhileNodeReads(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a, _ := pairWithDifference(t, func(name string, o *Options) {
			if name == "b" {
				o.Limits.DigestRate = 8 << 10
			}
		})
		began := time.Now()
		v, err := admin.Verify.Run(t.Context(), a.api(), admin.VerifyRequest{}, ignore)
		if took := time.Since(began); err != nil || len(v.Differences) != 1 || took < 90*time.Second {
			t.Errorf("after %v: %+v, %v", took, v, err)
		}
	})
}
