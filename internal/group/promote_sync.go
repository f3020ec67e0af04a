package group

import (
	"context"
	"fmt"
	"strings"

	"repld/failover"
	"repld/internal/group/peers"
	"repld/internal/group/refusal"
	"repld/internal/operate/admin"
)

const lastingSyncChange = "for a lasting change, set sync.k on every node and restart them in " +
	"turn (with 0, a failover loses writes, and is automatic only with failover.max_loss_records)"

// setSync changes k on the node that is already the active. In a dry run it changes nothing.
func (p *promotion) setSync(ctx context.Context) (admin.PromoteResult, error) {
	if why := p.checkSyncLasts(ctx); why != nil {
		self := p.survey.Answer()
		r := admin.PromoteResult{
			Node: self.Node, Plan: p.req.Plan, Already: true,
			Epoch: self.Epoch, Previous: self.Epoch, From: self.Position, Sync: self.Sync,
		}
		if err := refusal.Set(&r, *why); !p.req.Plan {
			return r, err
		}
		return r, nil
	}
	r, err := p.syncSet.SetRequiredAcks(ctx, *p.req.Sync, p.req)
	if r.Allowed || len(r.Reasons) == 0 {
		return r, err
	}
	why := failover.Refusal{Reason: refusal.ReasonSyncChange, Fact: r.Reasons[0], Remedy: "start the missing standbys", Overridable: true}
	r.Refusals = refusal.List(why)
	if err != nil {
		err = refusal.Error(why)
	}
	return r, err
}

// checkSyncLasts refuses a lower k that the sync set's manager would undo at once. It asks the
// standbys, because an operator may know of a failure before the failure detector does.
func (p *promotion) checkSyncLasts(ctx context.Context) *failover.Refusal {
	ask := func(ctx context.Context, standby string) (a failover.Answer, err error) {
		err = p.peers.Call(ctx, standby, peers.PathSurvey, nil, &a)
		return a, err
	}
	standbys := p.peers.WithPeers(p.syncSet.WouldUndo(*p.req.Sync))
	var ready []string
	for _, a := range standbys.Survey(ctx, false, peers.SurveyOptions{}, ask) {
		if a.Reachable {
			ready = append(ready, a.Node)
		}
	}
	k := p.policy.nextEpochSyncSet().K
	if len(ready) == 0 || len(ready) < k {
		return nil
	}
	fact := fmt.Sprintf("the change would be undone at once, because enough standbys for sync.k %d "+
		"have caught up (%s)", k, strings.Join(ready, ", "))
	remedy := "first stop the standbys that writes should not wait for; " + lastingSyncChange
	return new(refusal.New(refusal.ReasonStandbysReady, fact, remedy))
}

// noteRaisedSync says how long a k above the configured one lasts.
func (p *promotion) noteRaisedSync() {
	k := p.policy.nextEpochSyncSet().K
	if p.req.Sync != nil && *p.req.Sync > k {
		p.notes = append(p.notes, fmt.Sprintf("sync.k %d applies again when the epoch ends or the sync "+
			"set changes; %s", k, lastingSyncChange))
	}
}
