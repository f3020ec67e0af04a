package syncset

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/replicate"
)

// WouldUndo returns the members that have caught up, if they are enough to restore the configured
// set right after a change to k. Some of them may have just gone silent.
func (s *Manager) WouldUndo(k int) []string {
	current, _ := s.currentAndPending()
	full := s.o.Configured()
	ready := slices.DeleteFunc(full.Members, func(m string) bool { return s.outUntil(m) != "" })
	if k >= min(current.K, full.K) || len(ready) < full.K {
		return nil
	}
	return ready
}

// SetRequiredAcks changes the number of acks that a commit needs while this node is active. An
// operator uses it to let writes continue without failed standbys. The set grows back automatically
// when they return.
//
// Any node that is promoted later must learn of the change (R6). A shared token store ensures that.
// With private token stores, k members of the old set must have received it. Otherwise one of them
// could be promoted alone and wrongly assume that it has every acknowledged write, so the operator
// must allow data loss.
func (s *Manager) SetRequiredAcks(ctx context.Context, k int, req admin.PromoteRequest) (admin.PromoteResult, error) {
	s.changing.Lock()
	defer s.changing.Unlock()
	was, pending := s.currentAndPending()
	if was.Version == 0 {
		return admin.PromoteResult{}, failover.ErrNotActive
	}
	next := s.o.Configured()
	next.K, next.Version = k, was.Version+1
	r := admin.PromoteResult{Node: s.o.Node, Allowed: true, Plan: req.Plan, Already: true, Epoch: s.o.Fence.Epoch(), Previous: s.o.Fence.Epoch(), From: s.o.Log.Durable(), Sync: was}
	if k == was.K && pending == nil {
		return r, nil
	}
	recorded := (*replicate.CommitRule).Recorded
	if here := s.ackingMembers(was.Members, 0); !s.o.Token.Shared() && len(here) < was.K && !req.AllowDataLoss {
		gone := slices.DeleteFunc(slices.Clone(was.Members), func(m string) bool { return slices.Contains(here, m) })
		r.Allowed, r.Have, r.Missing = false, append([]string{s.o.Node}, here...), gone
		r.Reasons = []string{fmt.Sprintf("the change cannot be sent to %[1]s: if such a standby is promoted while %[2]s is down, writes that only %[2]s has are silently lost. To accept that, run replctl promote %[2]s --sync %[3]d --allow-data-loss",
			strings.Join(gone, ", "), s.o.Node, k)}
		if req.Plan {
			return r, nil
		}
		return r, &admin.Error{Code: admin.CodeRefused, Message: r.Reasons[0]}
	}
	if req.AllowDataLoss { // a member that seems present may have just gone silent
		recorded = func(*replicate.CommitRule) bool { return true }
	}
	r.Sync, r.PreviousSync = next, &was
	if req.Plan {
		return r, nil
	}
	if pending != nil { // the standbys failed during an earlier change
		if err := s.finishChange(ctx, *pending, recorded); err != nil {
			return r, err
		}
		next.Version = pending.Version + 1
	}
	return r, s.changeSet(ctx, next, recorded)
}
