package failover

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"repld/wal"
)

// decideBootstrap applies the rule when every reachable node is blank.
func (q *ruleEval) decideBootstrap() {
	p := &q.plan
	p.Needed = "every data node, all blank"
	p.Source = q.Candidate
	var silent []string
	for _, n := range q.Nodes {
		if q.answered(n) {
			p.Have = append(p.Have, n)
			continue
		}
		silent = append(silent, n)
	}
	p.Missing = silent
	known, earlier := wal.Epoch(0), ""
	for _, a := range q.Answers {
		known, earlier = max(known, a.Epoch), cmp.Or(earlier, a.Earlier)
	}
	known = max(known, q.answers[q.Token.Holder].FirstEpoch)
	other := slices.IndexFunc(p.Have, func(n string) bool {
		return n != q.Candidate && q.answers[n].Role == RoleCandidate
	})
	switch {
	case q.Fenced == 0 && other >= 0:
		// If it writes before the fence, the token is left with a blank node, which proves nothing.
		// A node is a candidate before its survey, so at least one of two sees the other.
		q.block(newRefusal(ReasonEpochTaken, p.Have[other]+" is being promoted too",
			"run replctl wait --nodes, and promote one node if none is active then"))
	case q.Bootstrap:
		p.Bootstrap = true
		if earlier != "" || q.Token.Epoch > known {
			p.Loss = Loss{From: 1, Unknown: true}
		}
	case len(silent) > 0:
		fact := fmt.Sprintf("every reachable node is blank, but %s might hold data", formatNames(silent))
		q.block(newRefusal(ReasonAllBlank, fact, "start the missing nodes, or use --bootstrap if this is a new cluster"))
	case q.Token.Epoch > known:
		fact := fmt.Sprintf("every data node is blank, but the token records epoch %d of %s", q.Token.Epoch, q.Token.Holder)
		remedy := "check that the data directory is the right one, or use --bootstrap to start with no data"
		q.block(adviceRefusal(ReasonAllBlank, fact, remedy))
	case earlier != "":
		remedy := "mount the data volumes, or, with a readable archive, run replctl restore " +
			"--in-place --latest; replctl promote " + q.Candidate +
			" --bootstrap gives up all earlier data"
		q.block(adviceRefusal(ReasonAllBlank, "every data node is blank, but "+earlier, remedy))
	default:
		p.Bootstrap = true
	}
}

// decideWithData applies the rule to a cluster that has data.
func (q *ruleEval) decideWithData() {
	p := &q.plan
	for _, n := range q.Nodes {
		if q.isLogTrusted(n) {
			p.Have = append(p.Have, n)
		}
	}
	p.Missing = q.missingNodes()
	p.Source, p.Target = q.mostAdvanced()
	self := q.answers[q.Candidate]
	if self.Blank {
		q.block(briefRefusal(ReasonBlank, q.Candidate+" is blank and must be seeded first", remedyOtherNode))
	} else if !q.isLogTrusted(q.Candidate) && q.answered(q.Candidate) {
		reason, why := ReasonIncomplete, "is not a voter: its log is not known to be complete"
		if older := q.rollbackEvidence(q.Candidate); older != "" {
			reason, why = ReasonOlderCopy, "does not count: "+older
		}
		q.requireConsent(briefRefusal(reason, q.Candidate+" "+why, remedyOtherNode))
	}
	if self.Condition().Wrong {
		q.requireConsent(Condition{Wrong: true}.CheckLead(q.Candidate, ByOperator, false))
	}
	q.checkDiskSpace()
	q.checkSourceCanSend()
	if self.Disputes && p.Target.Epoch > self.Position.Epoch {
		fact := fmt.Sprintf("%s keeps committed records that the newer log of %s lacks", q.Candidate, p.Source)
		q.block(adviceRefusal(ReasonTwoHistories, fact, "choose one side first; see docs/operating/histories.md"))
	}
	if self.Solo && !q.allAnswered() {
		fact := q.Candidate + " was restored or last ran as a single node, and a data node that does not answer may hold a newer history"
		q.requireConsent(adviceRefusal(ReasonUnproven, fact, "start every data node"))
	}
	q.checkTenures()
	q.checkHistory()
}

// checkDiskSpace refuses a candidate that has no room for the records of a node with free space.
// The fast-forward would fail after the fence, and repeated attempts would push the last tenure
// with writes out of the history.
func (q *ruleEval) checkDiskSpace() {
	source := q.answers[q.plan.Source]
	full := q.answers[q.Candidate].Condition().Full
	if q.Fenced == 0 && q.Cut == nil && full && source.Reachable && !source.Condition().Full {
		fact := fmt.Sprintf("the disk of %s is full, and it lacks records of %s", q.Candidate, source.Node)
		q.block(newRefusal(ReasonDiskFull, fact, "free disk space on "+q.Candidate+", or promote another node"))
	}
}

// checkSourceCanSend refuses, for the reason of checkDiskSpace, a candidate that needs a snapshot
// from a node without a state.
func (q *ruleEval) checkSourceCanSend() {
	source := q.answers[q.plan.Source]
	trimmed := source.LogStart > q.answers[q.Candidate].Position.LSN
	if q.Fenced == 0 && q.Cut == nil && trimmed && source.Condition().Stateless != "" {
		fact := fmt.Sprintf("%s lacks records that %s cannot send, because it has no state",
			q.Candidate, source.Node)
		remedy := fmt.Sprintf("start the last active; if it is lost, stop %s and run "+
			"replctl promote %s --sync 0 --allow-data-loss", source.Node, q.Candidate)
		q.block(newRefusal(ReasonMissingWrites, fact, remedy))
	}
}

// mostAdvanced chooses the log to continue from, preferring the candidate's own in a tie. With
// consent to data loss it also considers possibly incomplete logs, because that can only reduce the
// loss.
func (q *ruleEval) mostAdvanced() (string, wal.Position) {
	if q.candidateSource {
		return q.Candidate, q.answers[q.Candidate].Position
	}
	var source string
	var best wal.Position
	for _, n := range append([]string{q.Candidate}, q.Nodes...) {
		a := q.answers[n]
		usable := q.isLogTrusted(n) || (q.AllowDataLoss && q.answered(n) && !a.Blank)
		if usable && (source == "" || a.Position.Ahead(best)) {
			source, best = n, a.Position
		}
	}
	return source, best
}

// checkTenures applies the rule to each tenure that may have writes that the answers do not show.
func (q *ruleEval) checkTenures() {
	best := q.bestValidPosition()
	var needed []string
	for i, t := range q.tenures {
		if i > 0 && q.tenures[i-1].Epoch != t.Epoch && (q.tenures[i-1].Epoch <= best.Epoch || q.newestTenureOnly) {
			break
		}
		met, text := q.checkTenure(t)
		if old, pending := q.interruptedSyncChange(t); pending && met {
			met, text = q.checkTenure(old)
		}
		needed = append(needed, text)
		if !met {
			q.unproven("needed for " + text)
		}
	}
	q.plan.Needed = strings.Join(needed, "; and for ")
	known := func(t Tenure) bool { return t.Epoch == best.Epoch }
	if best.Epoch > 0 && !slices.ContainsFunc(q.tenures, known) {
		q.unproven(fmt.Sprintf("no reachable node knows the holder and sync set of epoch %d", best.Epoch))
	}
	for _, a := range q.Answers {
		if q.isLogTrusted(a.Node) && a.Forgotten > 0 && a.Forgotten >= best.Epoch {
			q.unproven(fmt.Sprintf("%s no longer has a record of the sync sets up to epoch %d", a.Node, a.Forgotten))
		}
	}
	if f := q.Token.Forgotten; f > 0 && f >= best.Epoch {
		q.unproven(fmt.Sprintf("the token no longer has a record of the sync sets up to epoch %d", f))
	}
}

// unproven records that the answers cannot rule out further acknowledged writes.
func (q *ruleEval) unproven(fact string) {
	remedy := remedyStartMissing
	if q.allAnswered() {
		remedy = "if a node runs without its data, or with an older copy, start it with its own data directory"
	}
	q.requireConsent(briefRefusal(ReasonUnproven, fact, remedy))
}

// interruptedSyncChange returns the holder's own record of t if that has an older sync set. Without
// a shared store the change was then interrupted, and a promotion must satisfy both sets (R6).
func (q *ruleEval) interruptedSyncChange(t Tenure) (Tenure, bool) {
	for _, own := range q.answers[t.Holder].Tenures {
		if own.Epoch == t.Epoch && own.Holder == t.Holder && own.Sync.Version < t.Sync.Version {
			return own, !q.Shared && q.isLogTrusted(t.Holder)
		}
	}
	return Tenure{}, false
}

// bestValidPosition returns the most advanced position that R5 may rely on. It excludes logs that
// are usable only with consent to data loss.
func (q *ruleEval) bestValidPosition() wal.Position {
	var best wal.Position
	for _, n := range q.Nodes {
		if a := q.answers[n]; q.isLogTrusted(n) && a.Position.Ahead(best) {
			best = a.Position
		}
	}
	return best
}

// checkTenure reports whether R5 is met for one tenure, and describes the required nodes.
func (q *ruleEval) checkTenure(t Tenure) (met bool, text string) {
	holder := q.isLogTrusted(t.Holder)
	if t.Sync.Version == 0 {
		return holder, fmt.Sprintf("epoch %d: its active %s (the sync set is not known)", t.Epoch, t.Holder)
	}
	v, k := len(t.Sync.Members), t.Sync.K
	members, quorum, withHolder := q.countValidLogs(t.Sync.Members), v-k+1, 0
	if q.fewerMembers {
		quorum--
	}
	if !q.Shared {
		if !q.holderAlone {
			withHolder = k
		}
		if !q.minorityGrants {
			quorum = max(quorum, v/2+1)
		}
	}
	text = fmt.Sprintf("epoch %d: its active %s", t.Epoch, t.Holder)
	if withHolder > 0 {
		text += fmt.Sprintf(", and %d of %s", withHolder, formatNames(t.Sync.Members))
	}
	if t.Epoch <= q.otherStoreUntil {
		text += " (another token store granted that epoch, so only its holder knows the sync set)"
		quorum = v + 1
	}
	if quorum <= v {
		text += fmt.Sprintf("; or %d of %s", quorum, formatNames(t.Sync.Members))
	}
	return (holder && q.countGrants(t.Sync.Members) >= withHolder) || members >= quorum, text
}

// checkHistory cross-checks the answers. A committed LSN that no log contains, or two different
// histories of one epoch, shows that a node has lost durable state, for example through a disk
// restored from an older copy or a lost epoch file.
func (q *ruleEval) checkHistory() {
	target := q.plan.Target
	for _, a := range q.Answers {
		if !a.Reachable {
			continue
		}
		if q.committedBeyondTarget(a) && !q.candidateSource {
			usable := "no reachable node has a usable log"
			if q.plan.Source != "" {
				usable = fmt.Sprintf("the most advanced usable log, on %s, ends at LSN %d",
					q.plan.Source, target.LSN)
			}
			fact := fmt.Sprintf("%s knows that LSN %d was committed, but %s",
				a.Node, a.Committed, usable)
			q.requireConsent(briefRefusal(ReasonMissingWrites, fact, "start the missing nodes, and check each with replctl verify DIR"))
		}
		if a.Disputes && a.Node != q.plan.Source {
			q.plan.Disputed = append(q.plan.Disputed, a.Node)
		} else if committed := min(a.Committed, a.Position.LSN); committed > 0 && a.Position.Epoch < target.Epoch {
			if q.plan.Unverified == nil {
				q.plan.Unverified = map[string]wal.Position{}
			}
			q.plan.Unverified[a.Node] = wal.Position{Epoch: a.Position.Epoch, LSN: committed}
		}
		diverged := a.Position.Epoch == target.Epoch && a.Position.LSN == target.LSN && a.Position.Hash != target.Hash
		if diverged && q.isLogTrusted(a.Node) {
			fact := fmt.Sprintf("%s and %s hold two histories of epoch %d that both end at LSN %d",
				a.Node, q.plan.Source, target.Epoch, target.LSN)
			q.requireConsent(briefRefusal(ReasonTwoHistories, fact, "reseed the node that was restored from a copy"))
		}
	}
}

// committedBeyondTarget reports whether a node knows of a committed record that the target lacks.
// Positions are comparable only within one history. Records committed in the log of an older epoch
// were either adopted or discarded with consent when the target's epoch began. The node verifies
// that before it discards anything (R23); see also Plan.Unverified.
func (q *ruleEval) committedBeyondTarget(a Answer) bool {
	target := q.plan.Target
	over := a.Position.Epoch < target.Epoch && a.Committed <= a.Position.LSN
	return a.Committed > target.LSN && !over
}
