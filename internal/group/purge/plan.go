package purge

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/wal"
)

// plan chooses the members and says what the purge costs. For a dry run, it also forecasts what
// will remain.
func (r *run) plan(ctx context.Context, toLSN wal.LSN) error {
	applied := r.o.Store.State.Applied()
	switch {
	case r.host.Resharding():
		return admin.RefusedErrorf("a reshard needs the log and has its own copy: " +
			"purge after it has ended; see replctl reshard status")
	case toLSN > applied.LSN:
		return admin.UsageErrorf("--to-lsn %d is after the last record, %d", toLSN, applied.LSN)
	case !r.o.Shipping():
		r.epoch = applied.Epoch
	}
	r.out.LSN = cmp.Or(toLSN, applied.LSN)
	status := r.o.Status(ctx, false)
	r.out.Costs = commonCosts(status, applied.LSN)
	r.out.Notes = commonNotes(status)
	jobs := map[string][]admin.LogNeed{}
	for _, n := range dataNodes(status) {
		r.known = append(r.known, n.Node)
		if why, when := obstacle(status, n); why != "" {
			r.leaveOut(n.Node, why, when)
			continue
		}
		answer, err := r.call(ctx, n.Node, admin.PurgeInspect, 0)
		if admin.ReasonOf(err) == admin.ReasonUnknownPath {
			return admin.RefusedErrorf("node %s runs an older version without this command: upgrade it", n.Node)
		} else if err != nil {
			return fmt.Errorf("node %s: %w", n.Node, err)
		}
		jobs[n.Node] = answer.Needs
		r.addMember(n, answer)
	}
	if !r.out.Plan {
		return nil
	}
	return r.forecast(ctx, status, jobs)
}

// obstacle says why a node cannot be asked, and when that ends.
func obstacle(c admin.ClusterStatus, n admin.NodeStatus) (why, when string) {
	if n.Error != "" {
		return "it does not answer", "once it runs again, or has been removed and its disk erased"
	}
	if _, streams := acknowledged(c, n.Node); !streams {
		return "it does not follow the active", "once it has caught up"
	}
	return "", ""
}

func isLagged(n admin.NodeStatus) bool { return n.ApplyDelay > 0 && n.Role != admin.RoleActive }

func (r *run) addMember(n admin.NodeStatus, answer admin.PurgeStepResult) {
	if n.Hold != nil {
		r.leaveOut(n.Node, "it is held", "after replctl release "+n.Node)
		return
	}
	r.members = append(r.members, n)
	r.out.Costs = append(r.out.Costs, answer.Costs...)
	r.out.Notes = append(r.out.Notes, answer.Notes...)
	if r.out.Plan {
		r.remain(answer.Remains...)
	}
}

func (r *run) forecast(ctx context.Context, c admin.ClusterStatus, jobs map[string][]admin.LogNeed) error {
	for _, n := range r.members {
		if isLagged(n) && n.Applied.LSN < r.out.LSN {
			r.remainLagged(n)
		}
	}
	if len(jobs) < len(r.known) {
		r.remainLog("the log of all nodes", trimLimit(c, jobs))
	}
	if len(archiveEnds(c)) > 0 {
		left := admin.Remnant{What: "the earlier backups and log in the archive", When: expireWhen}
		left.Command = r.replctl("backup", "expire", "--before", "ID", "--plan")
		left.Until = r.archiveDate(0)
		r.remain(left)
	}
	return r.o.Store.State.Use(ctx, func(ctx context.Context, st *kv.Store) error {
		_, err := r.surveyResults(ctx, st)
		return err
	})
}

func commonCosts(c admin.ClusterStatus, applied wal.LSN) []string {
	undo := "there is no archive, so NO EARLIER POINT CAN BE RESTORED or salvaged afterwards"
	rebuild := "a damaged state can no longer be rebuilt from the log, only from another node"
	archived := len(archiveEnds(c)) > 0
	if archived {
		undo = "earlier points can then be restored only from the archive, which takes longer"
		rebuild += " or the archive"
	}
	if !archived && len(dataNodes(c)) == 1 {
		rebuild = "A DAMAGED STATE CAN NO LONGER BE REBUILT, because this node is the only copy"
	}
	if slices.ContainsFunc(c.Nodes, isLagged) {
		undo += "; a lagged standby keeps the points within its delay"
	}
	return []string{undo, rebuild, fmt.Sprintf("positions of the change feed up to LSN %d end, and "+
		"their readers get TRIMMED; receipts up to there can no longer be checked", applied)}
}

func commonNotes(c admin.ClusterStatus) []string {
	notes := []string{
		"names of keys can remain in replctl events, the process log and the records of restores",
		"until a restart, memory can have values, as in SLOWLOG; scripts stay until SCRIPT FLUSH",
		"free disk blocks, snapshots of volumes, old versions in a bucket, exports, Redis replicas " +
			"and other clusters are not covered",
	}
	var left []string
	for _, m := range c.Members {
		if m.Stage == admin.StageLeft && !m.Witness {
			left = append(left, m.Node)
		}
	}
	if left != nil {
		notes = append(notes, "former members are not covered: "+strings.Join(left, ", "))
	}
	if source := c.ShipSource(); source != "" {
		notes = append(notes, "this node deletes only what "+source+" has deleted, so purge that first")
	}
	return notes
}

// localCosts says which undo points of this node a purge ends.
func (s *Service) localCosts() (costs []string) {
	log := s.o.Store.Log
	cost := fmt.Sprintf("%s drops the log that it has applied, from LSN %d", s.o.Node, log.Start().LSN+1)
	if first, err := log.TimeOf(log.Start().LSN + 1); err == nil {
		cost += " (" + first.UTC().Format(time.RFC3339) + ")"
	}
	costs = append(costs, cost)
	for _, c := range slices.Backward(s.o.Store.Ring.List()) {
		costs = append(costs, fmt.Sprintf("%s drops its checkpoint at LSN %d (%s)",
			s.o.Node, c.Position.LSN, c.Created.Format(time.RFC3339)))
	}
	if s.host.Saves() {
		costs = append(costs, s.o.Node+" replaces the files of Redis, as SAVE does")
	}
	return costs
}
