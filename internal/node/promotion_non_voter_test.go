package node

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// failAfterFence returns a cluster with k = 0 and no active: b became a non-voter between its
// survey and its fence, as it does when it installs a snapshot.
func failAfterFence(t *testing.T) *cluster {
	t.Helper()
	c := newCluster(t, 0, nil, "a", "b")
	c.start()
	c.promote("a")
	c.nodes["a"].mustSet("before")
	c.waitSettled("a")
	b := c.nodes["b"].group
	survey, err := b.Runner.Prepare(t.Context(), failover.PromoteOptions{})
	if err = errors.Join(err, b.Fence.SetVoter(false)); err != nil {
		t.Fatal(err)
	}
	_, err = b.Runner.Promote(t.Context(), failover.PromoteOptions{Surveyed: survey}, nil)
	if refused, ok := errors.AsType[*failover.RefusedError](err); !ok || refused.Phase != "fence" {
		t.Fatalf("promote b: %v, want a refusal after the fence", err)
	}
	return c
}

// R11, R30: nothing proves that the epoch of b is empty, so status names a promotion with consent.
func TestCandidateBecomesNonVoter(t *testing.T) { bubble.Test(t, testCandidateBecomesNonVoter) }

func testCandidateBecomesNonVoter(t *testing.T) {
	c := failAfterFence(t)
	a := c.nodes["a"]
	until(t, func() error {
		remedies := a.Status(t.Context(), false).Remedies
		if !slices.Contains(remedies, "replctl promote a --allow-data-loss") {
			return fmt.Errorf("remedies: %q", remedies)
		}
		return nil
	})
	a.refusesPromotion("its active b")
	a.mustPromote(admin.PromoteRequest{AllowDataLoss: true})
	a.mustSet("after")
	c.waitSettled("a")
	c.nodes["b"].mustHave("before")
}
