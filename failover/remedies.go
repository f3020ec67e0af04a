package failover

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"repld/wal"
)

// Remedies returns the ways in which an operator can make a group accept writes again (R30), the
// safest first. p.Without is the active that accepts none, or "" if there is no active. The result
// is nil if a node is about to take over automatically, and need not wait for a copy.
//
// A remedy that repairs some nodes can reveal a further obstacle, which the next call names. One
// that contains a command ends with it.
func Remedies(p TakeoverInput) []string {
	active := p.Without
	p.Without = ""
	q, forecast := newTakeoverEval(p), TakeOver(p)
	repairs := q.repairs()
	able := q.firstWritable(slices.DeleteFunc(slices.Clone(forecast.Able), q.lacksTimelyMajority))
	if wait := q.catchUp(active); wait != nil && !q.condition(active).Full {
		repairs = slices.Insert(repairs, 0, "wait until "+wait.String())
	}
	promoting := len(forecast.Heirs) > 0 || q.anyStatus(func(s FailoverStatus) bool { return s.CatchingUp })
	switch {
	case active == "" && promoting && forecast.CatchUp != nil:
		return slices.Concat([]string{"wait until " + forecast.CatchUp.String()}, repairs, q.skipCatchUp(forecast))
	case active == "" && len(forecast.Heirs) > 0:
		return nil
	case q.isNew() && len(repairs) == 0 && !forecast.Meant && q.Unread == "":
		return []string{"replctl promote " + q.Nodes[0]}
	case q.isNew():
		return repairs
	case !q.hasMajority():
		return append(repairs, q.lossyPromotion(true)...)
	case q.Unread != "":
		return append(repairs, "make the token store available")
	case q.lacksTimelyMajority(active):
		return repairs
	case active != "" && !q.condition(active).Full && !q.Shared:
		// The standbys cannot learn of the change, so it needs consent.
		return append(repairs, "to go on without them, if they will not be promoted: "+q.lowerSyncCommand(active)+" --allow-data-loss")
	case active != "" && !q.condition(active).Full:
		return append(repairs, q.lowerSyncCommand(active))
	case able == "" && len(forecast.Able) > 0: // they lack only a timely majority
		return repairs
	case able == "" && len(q.healthRepairs()) > 0: // no data has to be given up for those
		return append(repairs, q.releases()...)
	case able == "":
		return slices.Concat(repairs, q.releases(), q.lossyPromotion(false))
	case q.condition(able).Full:
		return repairs
	case active == "" && q.paused() && len(TakeOver(p.resumed()).Heirs) > 0:
		return append([]string{"replctl resume"}, q.promotions(able, forecast)...)
	}
	return append(repairs, q.promotions(able, forecast)...)
}

// promotions returns the commands that promote node without data loss. If that would wait for a
// copy, the operator has the choice.
func (q *takeoverEval) promotions(node string, o TakeoverForecast) []string {
	if o.CatchUp = q.catchUp(node); o.CatchUp == nil {
		return []string{q.promoteCommand(node)}
	}
	return append([]string{fmt.Sprintf("to serve once %s: replctl promote %s", o.CatchUp, node)}, q.skipCatchUp(o)...)
}

// repairs returns the steps that bring nodes back as they were.
func (q *takeoverEval) repairs() (steps []string) {
	add := func(format string, nodes []string) {
		if len(nodes) > 0 {
			steps = append(steps, fmt.Sprintf(format, strings.Join(nodes, ", ")))
		}
	}
	silent := slices.DeleteFunc(q.silentNodes(), q.isOutdated)
	add("start or reconnect %s", slices.DeleteFunc(silent, q.isLate))
	directory := "the newest data directory"
	if q.hasMajority() { // otherwise an empty node could not get its vote back
		directory += ", or else an empty one"
	}
	add("start or reconnect %s with "+directory+", because the one in use has been replaced", q.Outdated)
	add("mount the data volume of %s and restart repld there", q.emptyNodes())
	add("free disk space on %s", slices.DeleteFunc(slices.Clone(q.Nodes), func(n string) bool { return !q.condition(n).Full }))
	for _, n := range q.Nodes {
		if why := cmp.Or(q.condition(n).Unfit, q.Stands[n].Unwritten); why != "" {
			steps = append(steps, fmt.Sprintf("correct this on %s: %s", n, why))
		}
	}
	if late := q.describeLateness(slices.Concat(q.Nodes, q.Witnesses)); late != "" {
		steps = append(steps, remedyLateVoters+" ("+late+")")
	}
	return append(steps, q.healthRepairs()...)
}

// healthRepairs returns the steps for nodes that answer, but cannot help each other (R34).
func (q *takeoverEval) healthRepairs() (steps []string) {
	for _, n := range slices.Concat(q.Nodes, q.Witnesses) {
		if why := q.condition(n).checkDisk(n); why != nil {
			steps = append(steps, why.Remedy+", or else stop that node")
		}
		for _, peer := range q.unreached(n) {
			if n < peer || !slices.Contains(q.unreached(peer), n) {
				steps = append(steps, "repair the network between "+n+" and "+peer)
			}
		}
	}
	return steps
}

func (q *takeoverEval) isOutdated(node string) bool { return slices.Contains(q.Outdated, node) }

// isNew reports whether no reachable node knows of any data in the group.
func (q *takeoverEval) isNew() bool {
	known := q.answers[q.Token.Holder].FirstEpoch
	for _, a := range q.answers {
		known = max(known, a.Epoch)
		if a.Earlier != "" || (a.Role != RoleWitness && !a.Blank) {
			return false
		}
	}
	return q.Members.HistoryID() == "" && q.Token.Epoch <= known
}

// allBlank reports whether every data node answers and has no data.
func (q *takeoverEval) allBlank() bool {
	return !slices.ContainsFunc(q.Nodes, func(n string) bool { return !q.condition(n).Blank })
}

// silentNodes returns the data nodes and witnesses that do not answer.
func (q *takeoverEval) silentNodes() []string {
	return slices.DeleteFunc(slices.Concat(q.Nodes, q.Witnesses), func(n string) bool { return q.answers[n].Reachable })
}

// emptyNodes returns the nodes that answer, but lack their log or their vote.
func (q *takeoverEval) emptyNodes() []string {
	return slices.DeleteFunc(slices.Concat(q.Nodes, q.Witnesses), func(n string) bool {
		c := q.condition(n)
		lacksLog := c.Blank && slices.Contains(q.Nodes, n)
		return q.isNew() || !q.answers[n].Reachable || (!lacksLog && c.CanVote() && q.mayVote(n))
	})
}

// hasMajority reports whether enough voters are left to write the token and to grant a lease.
func (q *takeoverEval) hasMajority() bool {
	present := slices.DeleteFunc(q.voters(), func(n string) bool { return !q.mayVote(n) || !q.condition(n).CanVote() })
	return len(present) > len(q.voters())/2 || (!q.Voted && !q.Meant())
}

// firstWritable returns the first of nodes whose disk is not full, or else the first one, or "".
func (q *takeoverEval) firstWritable(nodes []string) string {
	if i := slices.IndexFunc(nodes, func(n string) bool { return !q.condition(n).Full }); i >= 0 {
		return nodes[i]
	}
	return cmp.Or(nodes...)
}

// bestCopy returns the one of nodes to promote if data must be given up, or "" if there is none.
// Unlike in a [Ranking], every record counts, because the others' records may be lost.
func (q *takeoverEval) bestCopy(nodes []string) string {
	flaws := func(n string) (weight int) {
		for _, has := range []bool{q.condition(n).Wrong, q.condition(n).Full, q.condition(n).Lagged} {
			weight *= 2
			if has {
				weight++
			}
		}
		return weight
	}
	if len(nodes) == 0 {
		return ""
	}
	return slices.MinFunc(nodes, func(a, b string) int {
		return cmp.Or(cmp.Compare(flaws(a), flaws(b)), cmp.Compare(q.answers[b].Position.LSN, q.answers[a].Position.LSN))
	})
}

// releases returns the ways to end the holds of data nodes. A hold usually keeps a mistake from
// being applied, so the rollback comes first.
func (q *takeoverEval) releases() (steps []string) {
	for _, n := range q.Nodes {
		if q.condition(n).Held {
			steps = append(steps,
				"finish the rollback on "+n+"; see docs/operating/time-travel.md",
				"to let "+n+" apply all that it holds back, which ends the chance of a rollback: replctl release "+n)
		}
	}
	return steps
}

// promoteCommand returns the command that promotes node with as many synchronous standbys as would
// acknowledge its writes.
func (q *takeoverEval) promoteCommand(node string) string {
	configured := q.Stands[node].Next
	input := q.decisionInput(node, wal.SyncSet{Members: configured.Members, K: configured.K})
	input.Shrink = true
	if k := Decide(input).Next.K; k < configured.K {
		return fmt.Sprintf("replctl promote %s --sync %d", node, k)
	}
	return "replctl promote " + node
}

// lowerSyncCommand returns the command that lets an active go on with fewer standbys. One that has
// answered the survey may still be too late for the lease.
func (q *takeoverEval) lowerSyncCommand(active string) string {
	if command := q.promoteCommand(active); strings.Contains(command, " --sync ") {
		return command
	}
	return fmt.Sprintf("replctl promote %s --sync %d", active, max(q.Stands[active].Next.K-1, 0))
}

// lossyPromotion returns the promotion that gives up what only other nodes have, if one is
// possible. Without a majority, that node has to serve alone.
func (q *takeoverEval) lossyPromotion(alone bool) []string {
	usable := slices.DeleteFunc(slices.Clone(q.Nodes), func(n string) bool {
		c := q.condition(n)
		return !q.answers[n].Reachable || c.Blank || c.Stateless != "" || c.Held || c.Unfit != "" || q.Stands[n].Unwritten != ""
	})
	usable = slices.DeleteFunc(usable, q.isOutdated)
	voteless := slices.ContainsFunc(q.voters(), func(n string) bool { return !q.condition(n).CanVote() })
	node, condition := q.bestCopy(usable), "if their data is lost for good: "
	if q.condition(node).Wrong {
		condition = "if no correct copy is left, to serve the wrong one of " + node + ": "
	}
	switch {
	case alone && voteless:
		return []string{condition + "see docs/operating/automatic-failover.md, \"Recover from the loss of most voters' disks\""}
	case !alone && q.allBlank():
		condition = "if their data is lost for good and has no backup, to start empty: "
		return []string{
			"if their data is lost for good, but archived: replctl restore --in-place --latest",
			condition + "replctl promote " + q.Nodes[0] + " --bootstrap",
		}
	case node == "":
		return nil
	case alone:
		return []string{condition + "replctl promote " + node + " --sync 0 --allow-data-loss"}
	case len(q.repairs()) == 0 && !q.condition(node).Wrong:
		return []string{q.promoteCommand(node) + " --allow-data-loss"}
	default:
		return []string{condition + q.promoteCommand(node) + " --allow-data-loss"}
	}
}

// resumed returns p as it would be after automatic failover has been resumed.
func (p TakeoverInput) resumed() TakeoverInput {
	stands := map[string]FailoverStatus{}
	for node, s := range p.Stands {
		s.Paused = false
		stands[node] = s
	}
	p.Stands = stands
	return p
}
