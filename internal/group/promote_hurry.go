package group

import (
	"context"
	"fmt"
	"time"

	"repld/failover"
	"repld/internal/base/sleep"
	"repld/internal/group/refusal"
	"repld/internal/operate/admin"
)

// A promotion may wait for hours until a standby has its first record. An operator ends that wait
// by promoting the candidate again, with a lower --sync (R30, R41).

// hurries reports whether the request lowers k for a promotion of this node that waits for
// standbys.
func (p *promotion) hurries() bool {
	sets := syncSets(p.host.commit) // there is none before the epoch start
	return p.req.Sync != nil && !p.req.Plan && p.runner.CatchingUp() && len(sets) > 0 && *p.req.Sync < sets[0].K
}

// lowerSyncOfCandidate records the lower k in the shared token, as an active would (R6), and waits
// for the running promotion. Starting over would interrupt the copy, and let another node be
// elected.
func (p *promotion) lowerSyncOfCandidate(ctx context.Context) (admin.PromoteResult, error) {
	if p.req.IsPointInTime() {
		fact := "a promotion of " + p.o.Name + " has already chosen its last record, and waits for a standby"
		remedy := fmt.Sprintf("to serve now, run replctl promote %s --sync %d", p.o.Name, *p.req.Sync)
		return admin.PromoteResult{}, refusal.Error(refusal.New(failover.ReasonEpochTaken, fact, remedy))
	}
	r, err := p.syncSet.SetRequiredAcks(ctx, *p.req.Sync, p.req)
	for err == nil && p.runner.Role() == failover.RoleCandidate {
		err = sleep.For(ctx, 10*time.Millisecond)
	}
	if err == nil && p.runner.Role() != failover.RoleActive {
		err = fmt.Errorf("the promotion of %s has failed meanwhile; see replctl status", p.o.Name)
	}
	return r, err
}
