package group

import (
	"fmt"

	"repld/failover"
	"repld/internal/group/refusal"
	"repld/internal/operate/admin"
	"repld/internal/recovery/predicate"
)

// holdForTarget validates a recovery target, if there is one, and puts the node on hold, so that a
// lagged standby cannot apply records past the target while the operator decides.
func (p *promotion) holdForTarget() error {
	req, n := p.req, 0
	for _, given := range []bool{req.ToLSN != 0, req.ToTime != nil, req.Before != ""} {
		if given {
			n++
		}
	}
	switch {
	case n == 0:
		return nil
	case n > 1:
		return admin.UsageErrorf("specify exactly one recovery target: --to-lsn, --to-time or --before")
	case p.self.Active():
		fact := "node " + p.o.Name + " is the active and has already applied every acknowledged write"
		return refusal.UsageError(failover.ReasonTargetApplied, fact, "promote a lagged standby or restore a backup")
	}
	if req.Before != "" {
		if _, err := predicate.Parse(req.Before); err != nil {
			return err
		}
	}
	if req.Plan {
		return nil
	}
	if err := p.hold.Begin("promotion to a moment"); err != nil {
		return err
	}
	held := fmt.Sprintf("%s is held at LSN %d", p.o.Name, p.state.Applied().LSN)
	p.changes = append(p.changes, held)
	p.report(held)
	return nil
}

// finishRollback ends the hold after a point-in-time promotion.
func (p *promotion) finishRollback(r *admin.PromoteResult) error {
	if err := p.hold.Release(); err != nil {
		return err
	}
	p.changes = append(p.changes, "the hold is released")
	r.Replay = uint64(p.target.LSN - min(p.target.Applied.LSN, p.target.LSN))
	if len(p.o.Peers) > 0 && r.Sync.K == 0 {
		p.report("the other nodes are being rebuilt from this one; until they have caught up, writes are " +
			"acknowledged without a synchronous standby")
	}
	return nil
}
