package failover

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"repld/wal"
)

// Decide implements the promotion rule R5 as a pure function. It determines whether the candidate
// may start an epoch, whose log it continues, and what would be lost. It runs twice per promotion:
// first on the answers to a survey, so that a refusal has no side effects, and then on the answers
// to the fence, which are binding.
//
// For every tenure that may have writes that the answers do not show, Decide requires
//
//	the holder of that epoch, or |V| − k + 1 members of its sync set (V, k),
//
// because an acknowledged write is stored on the holder and on k members of V. These tenures range
// from the newest one known down to that of the most advanced log that counts. Older ones do not
// matter, because a log that has reached an epoch contains everything committed before it. A
// granted epoch counts as a tenure even before its holder writes, so both the old and the new sync
// set apply until the epoch-start record is committed (R6).
//
// Without a shared token store, the grants alone must make the next holder unique (R2), so any two
// sufficient sets must intersect. The holder then needs k members in addition, and a quorum of
// members must also be a majority of V.
//
// Blank nodes and non-voters never count (R11). Neither does a node whose log is behind a position
// that a peer has observed for it. If all data nodes respond and are blank, the cluster bootstraps
// without consent.
func Decide(s DecisionInput) Plan { return rule{}.decide(s) }

// rule lets tests disable one clause of the promotion rule at a time, to show that each is needed.
// The zero value is R5.
type rule struct {
	countBlank, countNonVoters  bool // disable R11
	countRolledBack             bool // disable R11 for rolled-back nodes
	fewerMembers                bool // accept |V| − k members
	holderAlone, minorityGrants bool // grants need not intersect
	newestTenureOnly            bool // ignore sync sets before an unfinished promotion
	candidateSource             bool // always continue from the candidate's log
}

// ruleEval holds the state of one evaluation of the promotion rule.
type ruleEval struct {
	rule
	DecisionInput
	plan     Plan
	answers  map[string]Answer
	tenures  []Tenure  // by descending epoch, excluding the one being granted
	blockers []Refusal // reasons that no consent overrides
	unmet    []Refusal // reasons that consent to data loss overrides

	otherStoreUntil wal.Epoch // up to this epoch, sync sets may have changed in another token store
}

// Remedies that several refusals share.
const (
	remedyStartMissing = "start or reconnect the missing nodes, then try again"
	remedyOtherNode    = "promote another node"
	remedyOtherAttempt = "see replctl status: another promotion is running or has succeeded"
)

// block records a refusal that no consent overrides.
func (q *ruleEval) block(r *Refusal) { q.blockers = append(q.blockers, *r) }

// requireConsent records a refusal that consent to data loss overrides.
func (q *ruleEval) requireConsent(r *Refusal) {
	r.Overridable = true
	q.unmet = append(q.unmet, *r)
}

func (r rule) decide(s DecisionInput) Plan {
	q := &ruleEval{rule: r, DecisionInput: s, answers: make(map[string]Answer, len(s.Answers))}
	for _, a := range s.Answers {
		q.answers[a.Node] = a
	}
	q.tenures = q.collectTenures()
	q.checkTokenStore()
	q.planEpoch()
	q.planNextSyncSet()
	q.planHistory()
	q.checkCandidate()
	if q.allBlank() {
		q.decideBootstrap()
	} else {
		q.decideWithData()
		if q.Unproven {
			const fact = "writes were acknowledged without the nodes that respond"
			q.requireConsent(briefRefusal(ReasonMissingWrites, fact, remedyStartMissing))
		}
		q.decidePointInTime()
	}
	q.setVerdict()
	return q.plan
}

// collectTenures merges the tenures of the answers and the token, keeping the newest sync set of
// each. Two nodes that were promoted concurrently may both have been granted the same epoch, at
// least by themselves. At most one of them can have committed in it, but it is unknown which, so
// both count as tenures.
func (q *ruleEval) collectTenures() []Tenure {
	type grant struct {
		epoch  wal.Epoch
		holder string
	}
	known := make(map[grant]Tenure)
	add := func(t Tenure) {
		if t.Epoch == 0 || (q.Fenced != 0 && t.Epoch == q.Fenced && t.Holder == q.Candidate) {
			return
		}
		if old, ok := known[grant{t.Epoch, t.Holder}]; !ok || t.Sync.Version > old.Sync.Version {
			known[grant{t.Epoch, t.Holder}] = t
		}
	}
	for _, a := range q.Answers {
		for _, t := range a.Tenures {
			add(t)
		}
		if a.Reachable && len(a.Tenures) == 0 {
			add(Tenure{Epoch: a.Epoch, Holder: a.Holder, Sync: a.Sync})
		}
	}
	for _, t := range q.Token.History {
		add(t)
	}
	add(Tenure{Epoch: q.Token.Epoch, Holder: q.Token.Holder, Sync: q.Token.Sync})
	return slices.SortedFunc(maps.Values(known), func(a, b Tenure) int {
		return cmp.Or(cmp.Compare(b.Epoch, a.Epoch), cmp.Compare(a.Holder, b.Holder))
	})
}

// checkTokenStore finds the epochs that another token store granted. A shared store that is empty
// or behind the nodes was replaced, so it does not make the next holder unique either.
func (q *ruleEval) checkTokenStore() {
	for _, a := range q.Answers {
		if !q.Shared {
			q.otherStoreUntil = max(q.otherStoreUntil, a.SharedUntil)
		}
	}
	if q.Shared && len(q.tenures) > 0 && q.tenures[0].Epoch > q.Token.Epoch {
		q.otherStoreUntil = q.tenures[0].Epoch
	}
	if q.Token.Rev == 0 || q.otherStoreUntil > 0 {
		q.Shared = false
	}
}

// planEpoch chooses an epoch above all known ones. In the fence phase it checks that no higher
// epoch has appeared.
func (q *ruleEval) planEpoch() {
	seen, who := q.Token.Epoch, q.Token.Holder
	for _, a := range q.Answers {
		if e := max(a.Epoch, a.Position.Epoch); a.Reachable && e > seen {
			seen, who = e, a.Holder
		}
	}
	if q.Fenced == 0 {
		for _, a := range q.Answers {
			if q.Vacant && a.Reachable && a.Role == RoleActive && a.Epoch == seen && a.Node != q.Candidate {
				fact := fmt.Sprintf("%s is active in epoch %d and is responding again, so no failover is needed", a.Node, a.Epoch)
				q.block(briefRefusal(ReasonActiveResponds, fact, "to move the role, run replctl switchover"))
			}
		}
		seen = max(seen, q.Above)
		q.plan.Epoch = seen + 1
		switch {
		case q.Shared:
		case q.AllowDataLoss:
			q.plan.Epoch = reservedEpoch(q.Candidate, q.Nodes, seen, dataLossEpochBlock)
		case q.epochContested():
			q.plan.Epoch = reservedEpoch(q.Candidate, q.Nodes, seen, 1)
		}
		return
	}
	q.plan.Epoch = q.Fenced
	if seen > q.Fenced {
		fact := fmt.Sprintf("epoch %d, held by %s, is above epoch %d", seen, who, q.Fenced)
		q.block(briefRefusal(ReasonEpochTaken, fact, remedyOtherAttempt))
	}
	for _, t := range q.tenures {
		if t.Epoch == q.Fenced {
			q.block(briefRefusal(ReasonEpochTaken, fmt.Sprintf("epoch %d is held by %s", t.Epoch, t.Holder), remedyOtherAttempt))
		}
	}
}

// dataLossEpochBlock is the number of consecutive epochs reserved for a candidate that is promoted
// with consent to data loss. The unreachable nodes keep incrementing the epoch that they know, as
// do the candidate's successors. Without a gap, both sides could reach the same epoch and neither
// would fence the other (R2).
const dataLossEpochBlock = 1000

// DataLossEpoch returns the epoch above seen that candidate, one of nodes, starts with consent to
// data loss and without a shared token store.
func DataLossEpoch(candidate string, nodes []string, seen wal.Epoch) wal.Epoch {
	return reservedEpoch(candidate, nodes, seen, dataLossEpochBlock)
}

// epochContested reports whether two nodes were granted the newest epoch. They were promoted
// concurrently, and may collide again.
func (q *ruleEval) epochContested() bool {
	return len(q.tenures) > 1 && q.tenures[0].Epoch == q.tenures[1].Epoch
}

// reservedEpoch returns the start of the first block of epochs above seen that is reserved for
// candidate. Blocks are assigned to the data nodes round-robin, in name order.
//
// The epoch seen+1 is unique only if the grants of any two candidates intersect. With consent to
// data loss they need not. Two candidates that have both chosen seen+1 would also keep colliding.
func reservedEpoch(candidate string, nodes []string, seen, block wal.Epoch) wal.Epoch {
	nodes = slices.Sorted(slices.Values(nodes))
	n, own := wal.Epoch(len(nodes)), wal.Epoch(slices.Index(nodes, candidate))
	b := seen/block + 1
	return (b + (own+n-b%n)%n) * block
}

// planNextSyncSet computes the sync set of the new epoch and checks that enough members are
// reachable to commit. Starting an epoch that cannot commit would only stall the cluster.
func (q *ruleEval) planNextSyncSet() {
	next := q.Next
	next.Members = slices.DeleteFunc(slices.Clone(next.Members), func(m string) bool { return m == q.Candidate })
	version := q.Token.Sync.Version
	for _, t := range q.tenures {
		version = max(version, t.Sync.Version)
	}
	if q.Fenced == 0 || next.Version == 0 {
		next.Version = version + 1
	}
	if q.Shrink && q.Fenced == 0 && !q.allBlank() {
		// In the fence phase the sync set is already recorded and must not shrink (R6).
		next.K = min(next.K, q.countCaughtUp(next.Members))
	}
	q.plan.Next = next
	if len(q.tenures) > 0 {
		q.plan.Sync = q.tenures[0].Sync
	}
	n, do := 0, "respond"
	for _, m := range next.Members {
		if q.wouldAcknowledge(m) {
			n++
		} else if q.answered(m) {
			do = "keep running and have disk space"
		}
	}
	if n < next.K {
		fact := fmt.Sprintf("nothing could be committed: the sync set is %s, but only %d of its members %s", next, n, do)
		q.block(newRefusal(ReasonTooFewStandbys, fact, "bring a standby back, or promote with a lower --sync"))
	}
}

// countCaughtUp returns the number of members whose logs count and are not far behind. The others
// can ack only after seeding or catching up, and waiting for them would leave the group without an
// active.
func (q *ruleEval) countCaughtUp(members []string) (n int) {
	_, target := q.mostAdvanced()
	for _, m := range members {
		a := q.answers[m]
		near := a.Position.LSN+maxCandidateLag >= target.LSN && !needsSnapshot(a, q.answers[q.Candidate])
		if q.isLogTrusted(m) && q.wouldAcknowledge(m) && near {
			n++
		}
	}
	return n
}

// planHistory keeps the newest tenures for the token record.
func (q *ruleEval) planHistory() {
	h := slices.Clone(q.tenures)
	q.plan.Forgotten = q.Token.Forgotten
	if len(h) > MaxTenures {
		q.plan.Forgotten = max(q.plan.Forgotten, h[MaxTenures].Epoch)
		h = h[:MaxTenures]
	}
	slices.Reverse(h)
	q.plan.History = h
}

func (q *ruleEval) checkCandidate() {
	a, ok := q.answers[q.Candidate]
	switch {
	case !ok || !a.Reachable:
		q.block(briefRefusal(ReasonNoAnswer, fmt.Sprintf("the candidate %s did not answer", q.Candidate), "start it, or "+remedyOtherNode))
	case a.Stateless != "":
		fact := fmt.Sprintf("the candidate %s has no state: %s", q.Candidate, a.Stateless)
		q.block(briefRefusal(ReasonStateless, fact, remedyOtherNode))
	case q.Fenced == 0 && a.Condition().Exiting:
		q.block(a.Condition().CheckLead(q.Candidate, ByOperator, false))
	case q.Fenced != 0 && !q.answered(q.Candidate):
		fact := fmt.Sprintf("the candidate %s has not granted itself epoch %d", q.Candidate, q.Fenced)
		q.block(briefRefusal(ReasonEpochTaken, fact, remedyOtherAttempt))
	}
}

// answered reports whether node answered and, in the fence phase, granted the epoch.
func (q *ruleEval) answered(node string) bool {
	a, ok := q.answers[node]
	if !ok || !a.Reachable || a.Role == RoleWitness {
		return false
	}
	return q.Fenced == 0 || (a.Epoch == q.Fenced && a.Holder == q.Candidate)
}

// isLogTrusted reports whether node's log counts for R5 (R11).
func (q *ruleEval) isLogTrusted(node string) bool {
	c := q.answers[node].Condition()
	c.Blank = c.Blank && !q.countBlank
	c.Incomplete = c.Incomplete && !q.countNonVoters
	return q.answered(node) && c.LogCounts(c.Doubt && q.allAnswered()) && (q.countRolledBack || q.rollbackEvidence(node) == "")
}

// wouldAcknowledge reports whether node responds, and would store the candidate's records. After
// the fence, a refusal would leave the group without an active, so responding is enough.
func (q *ruleEval) wouldAcknowledge(node string) bool {
	return q.answered(node) && (q.Fenced != 0 || q.answers[node].Condition().CanAcknowledge(q.answers[q.Candidate].Condition()))
}

// rollbackEvidence describes a peer that has observed the same incarnation of node at a later
// position, or returns "" if there is none. Such a node was restored from an older copy: its
// directory looks valid, but it has forgotten its later acks and grants (R11). A node that reached
// the position and then quarantined the end of its log has forgotten nothing.
func (q *ruleEval) rollbackEvidence(node string) string {
	return rollbackEvidence(q.answers[node], q.Answers)
}

func rollbackEvidence(a Answer, all []Answer) string {
	for _, o := range all {
		if s, ok := o.Seen[a.Node]; ok && o.Reachable && o.Node != a.Node && s.Incarnation == a.Incarnation && s.Position.Ahead(a.Position) && s.Position.Ahead(a.SetAside) {
			return fmt.Sprintf("its log ends at %s, but %s saw it at %s: its data directory was restored from an older copy; empty the directory to reseed the node", a.Position, o.Node, s.Position)
		}
	}
	return ""
}

func (q *ruleEval) allAnswered() bool {
	for _, n := range possibleDataNodes(q.Nodes, q.Candidate, q.Answers) {
		if !q.answered(n) {
			return false
		}
	}
	return true
}

// countGrants returns the number of nodes whose grants are valid, even if their log tails are in
// doubt.
func (q *ruleEval) countGrants(nodes []string) int {
	n := 0
	for _, m := range nodes {
		if q.isLogTrusted(m) || (q.answered(m) && q.answers[m].Doubt && q.rollbackEvidence(m) == "") {
			n++
		}
	}
	return n
}

func (q *ruleEval) countValidLogs(nodes []string) int {
	n := 0
	for _, m := range nodes {
		if q.isLogTrusted(m) {
			n++
		}
	}
	return n
}

func (q *ruleEval) allBlank() bool {
	for _, a := range q.Answers {
		if a.Reachable && a.Role != RoleWitness && !a.Blank {
			return false
		}
	}
	return true
}

// setVerdict turns the reasons into the verdict.
func (q *ruleEval) setVerdict() {
	p := &q.plan
	p.Refusals = append(q.blockers, q.unmet...)
	p.Reasons = RefusalTexts(p.Refusals)
	p.Allowed = len(p.Reasons) == 0
	if !p.Allowed && len(q.blockers) == 0 && q.AllowDataLoss {
		p.Allowed, p.Consented = true, true
		p.Refusals = nil
		p.Loss = q.lossRange()
		p.Reasons = append(p.Reasons, fmt.Sprintf("consented to data loss: %s", p.Loss))
	}
	own, source := q.answers[q.Candidate], q.answers[p.Source]
	if p.Allowed && q.Fenced == 0 && p.Cut == nil && own.Position.LSN < source.LogStart {
		p.Reasons = append(p.Reasons, fmt.Sprintf("%s first needs a snapshot from %s, and no node serves meanwhile", q.Candidate, p.Source))
	}
	if p.Allowed && p.Cut != nil {
		q.concludePointInTime()
	}
	for _, a := range q.Answers {
		if p.Allowed && q.Fenced == 0 && a.Reachable && a.Role == RoleActive && a.Node != q.Candidate {
			p.Reasons = append(p.Reasons, fmt.Sprintf("%s is active in epoch %d and will be fenced", a.Node, a.Epoch))
		}
	}
}

// lossRange returns the range that is discarded if the rule is not met. Nothing after the target is
// kept, and it is unknown what the unreachable nodes have acknowledged.
func (q *ruleEval) lossRange() Loss {
	l := Loss{From: q.plan.Target.LSN + 1, Unknown: true}
	for _, a := range q.Answers {
		if a.Reachable && q.committedBeyondTarget(a) {
			l.To = max(l.To, a.Committed)
		}
	}
	return l
}

// missingNodes lists the configured nodes that do not count, each with the reason.
func (q *ruleEval) missingNodes() []string {
	var out []string
	for _, n := range q.Nodes {
		a := q.answers[n]
		switch {
		case q.isLogTrusted(n):
		case !a.Reachable && a.Err != "":
			out = append(out, fmt.Sprintf("%s (no answer: %s)", n, a.Err))
		case !a.Reachable:
			out = append(out, n+" (no answer)")
		case a.Role == RoleWitness:
			out = append(out, n+" (witness)")
		case !q.answered(n):
			out = append(out, fmt.Sprintf("%s (refused: it follows epoch %d of %s)", n, a.Epoch, a.Holder))
		case a.Blank:
			out = append(out, n+" (blank)")
		case q.rollbackEvidence(n) != "":
			out = append(out, fmt.Sprintf("%s (%s)", n, q.rollbackEvidence(n)))
		default:
			out = append(out, n+" (not a voter)")
		}
	}
	return out
}

func formatNames(names []string) string { return "[" + strings.Join(names, " ") + "]" }
