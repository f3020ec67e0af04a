package failover

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"repld/wal"
)

// FailoverStatus is what a node reports about its readiness for a failover, apart from its log: its
// settings and anything that blocks it.
type FailoverStatus struct {
	// It takes over and votes without an operator.
	Automatic bool `json:"automatic"`
	Paused    bool `json:"paused,omitempty"` // an operator has paused automatic failover
	Lagged    bool `json:"lagged,omitempty"` // delayed replica; ranks after hot standbys
	// Sync set with which it would start an epoch.
	Next   wal.SyncSet `json:"next,omitzero"`
	Shrink bool        `json:"shrink,omitempty"` // it lowers k if too few members are left
	// Consents describes the data loss that the configuration currently allows. It is empty if none
	// is allowed.
	Consents string `json:"consents,omitempty"`
	Unfit    string `json:"unfit,omitempty"` // why the node cannot be promoted
	// Its disk is full, so it would reject writes.
	Full bool `json:"full,omitempty"`
	// Voteless is why the node's vote on the token does not count, if the nodes store the token by
	// majority.
	Voteless string `json:"voteless,omitempty"`
	// Unwritten is why the node could not write to an external token store.
	Unwritten string `json:"unwritten,omitempty"`

	// Stopping is set while the node shuts down, or is drained in order to stop.
	Stopping bool `json:"stopping,omitempty"`
	// CatchingUp is the result of [Runner.CatchingUp].
	CatchingUp bool `json:"catching_up,omitempty"`

	Service *Service `json:"service,omitempty"`
	// The data nodes in its view: it votes for no other.
	Nodes     []string `json:"nodes,omitempty"`
	Witnesses []string `json:"witnesses,omitempty"` // the other voters in its view
	// Unreached lists the peers that a data node could not ask for a vote or a grant.
	Unreached []string `json:"unreached,omitempty"`
	// Late has the round trip to each peer that answers a data node too late for an election or a
	// lease.
	Late map[string]Mono `json:"late_ns,omitempty"`
}

// acceptsCandidate reports whether the node considers candidate a data node, as Detector.Judge
// does.
func (s FailoverStatus) acceptsCandidate(candidate string) bool {
	return len(s.Nodes) == 0 || slices.Contains(s.Nodes, candidate)
}

// TakeoverInput holds everything that determines what happens if the active fails. The caller
// collects it.
type TakeoverInput struct {
	Without   string                    // the active that is assumed to fail, or ""
	Nodes     []string                  // data nodes
	Witnesses []string                  // voters without data
	Answers   []Answer                  // survey answers of data nodes and witnesses
	Stands    map[string]FailoverStatus // status of each node that responded
	Token     Record
	Unread    string   // why the token cannot be read now
	Members   *Members // recorded membership (R16), or nil
	Away      []string // voters declared lost that have not returned
	Shared    bool     // all nodes see the same token
	Voted     bool     // the token is kept by the nodes and witnesses, by majority
	// Outdated lists the nodes that were recently refused for a replaced data directory.
	Outdated []string

	// Beats has the last heartbeat of each node, and PreferZone is as in [Ranking]. They affect
	// only the order of the successors.
	Beats      map[string]Beat
	PreferZone string
}

// TakeoverForecast describes what would happen if the active failed.
type TakeoverForecast struct {
	Meant bool     // automatic failover is enabled and not paused
	Heirs []string // nodes that would take over automatically, best first
	Able  []string // nodes that an operator could promote without data loss, best first
	Why   []string // why Heirs is empty; each entry has the form "reason; fix"
	// Refusals has an entry for each of Why.
	Refusals []Refusal
	// CatchUp is what the next promotion would wait for, or is waiting for. It may be nil.
	CatchUp *CatchUp

	// Mismatches describes how the Service of each standby differs from the active's.
	Mismatches []string
}

// Stuck reports whether automatic failover is enabled but no node would take over.
func (o *TakeoverForecast) Stuck() bool { return o != nil && o.Meant && len(o.Heirs) == 0 }

// TakeOver forecasts whether a node would take over automatically if the active failed now, and if
// not, why (R18). It grants nothing; a real failover repeats every check.
func TakeOver(p TakeoverInput) TakeoverForecast {
	q := newTakeoverEval(p)
	o := TakeoverForecast{Meant: p.Meant(), Mismatches: p.serviceMismatches()}
	if why := q.tokenBlocker(); why != nil {
		o.Refusals = []Refusal{*why}
		o.Why = RefusalTexts(o.Refusals)
		return o
	}
	for _, n := range p.Nodes {
		if n == p.Without {
			continue
		}
		if why := q.blocker(n, (*takeoverEval).promotionBlocker); why != nil {
			o.Refusals = append(o.Refusals, *why)
			continue
		}
		o.Able = append(o.Able, n)
		if why := q.blocker(n, (*takeoverEval).autoFailoverBlocker); why != nil {
			o.Refusals = append(o.Refusals, *why)
		} else {
			o.Heirs = append(o.Heirs, n)
		}
	}
	for _, n := range p.Nodes { // add nodes that rely on configured consent to data loss
		if s := p.Stands[n]; s.Consents != "" && !slices.Contains(o.Able, n) && q.nodeBlocker(n) == nil &&
			q.blocker(n, (*takeoverEval).autoFailoverBlocker) == nil {
			o.Heirs = append(o.Heirs, n)
		}
	}
	if len(o.Heirs) > 0 {
		o.Refusals = nil
	} else if o.Meant && len(o.Refusals) == 0 {
		o.Refusals = []Refusal{*briefRefusal(ReasonOnlyNode, "there is no other data node", "add one with replctl node add")}
	}
	o.Why = RefusalTexts(o.Refusals)
	logEnd := func(a Answer) wal.LSN { return a.Position.LSN }
	o.Heirs = q.rank(o.Heirs, logEnd)
	o.Able = q.rank(o.Able, logEnd)
	o.CatchUp = q.catchUp(q.nextCandidate(o))
	return o
}

// rank orders nodes that have answered by [Ranking]. Their answers are newer than their heartbeats.
// progress returns the position by which a node counts as far behind.
func (q *takeoverEval) rank(nodes []string, progress func(Answer) wal.LSN) []string {
	r := Ranking{PreferZone: q.PreferZone, Members: q.Members, Service: q.Stands[q.Without].Service}
	return r.Order(nodes, func(n string) Beat {
		b := q.Beats[n]
		b.SetCondition(q.condition(n))
		b.Service = q.Stands[n].Service
		b.Position.LSN = progress(q.answers[n])
		return b
	})
}

// serviceMismatches compares the Service of each standby with the active's. It looks both ways,
// because the node with the lesser one may have become the active already.
func (p *TakeoverInput) serviceMismatches() (all []string) {
	for _, n := range p.Nodes {
		if text := cmp.Or(p.describeServiceGap(n, p.Without), p.describeServiceGap(p.Without, n)); text != "" {
			all = append(all, text)
		}
		// Either node may have the newer secret, so the text favors neither.
		if parts := p.Stands[n].Service.otherSecrets(p.Stands[p.Without].Service); parts != nil {
			all = append(all, fmt.Sprintf("%s and %s differ in these settings: %s",
				min(n, p.Without), max(n, p.Without), strings.Join(parts, ", ")))
		}
	}
	return all
}

// describeServiceGap describes what node lacks of the Service of other, "" if nothing. A secret
// that only has another value is left out.
func (p *TakeoverInput) describeServiceGap(node, other string) string {
	has, wanted := p.Stands[node].Service, p.Stands[other].Service
	parts := slices.DeleteFunc(has.Lacks(wanted), func(part string) bool {
		return slices.Contains(has.otherSecrets(wanted), part)
	})
	if len(parts) == 0 {
		return ""
	}
	return fmt.Sprintf("%s lacks these settings of %s: %s", node, other, strings.Join(parts, ", "))
}

// Meant reports whether automatic failover is enabled and not paused.
func (p *TakeoverInput) Meant() bool {
	return !p.paused() && p.anyStatus(func(s FailoverStatus) bool { return s.Automatic })
}

func (p *TakeoverInput) paused() bool {
	return p.anyStatus(func(s FailoverStatus) bool { return s.Paused })
}

func (p *TakeoverInput) anyStatus(is func(FailoverStatus) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(p.Stands)), is)
}

// Unable returns the reason why an operator could not promote node without consent to data loss if
// the active failed now, or "" if there is none.
func Unable(p TakeoverInput, node string) string {
	q := newTakeoverEval(p)
	return cmp.Or(q.tokenBlocker(), q.blocker(node, (*takeoverEval).promotionBlocker)).String()
}

// PlanSwitchover returns the decision that node would reach as the target of a switchover (R18).
// p.Without must be empty, because the active takes part.
func PlanSwitchover(p TakeoverInput, node string) Plan {
	q := newTakeoverEval(p)
	why := cmp.Or(q.tokenBlocker(), q.nodeBlocker(node))
	if why == nil && q.decideSwitchover(node).Allowed {
		why = q.healthBlocker(node, func(left *takeoverEval) *Refusal {
			if plan := left.decideSwitchover(node); !plan.Allowed {
				return &plan.Refusals[0]
			}
			return nil
		})
	}
	if why != nil {
		return Plan{Refusals: []Refusal{*why}, Reasons: []string{why.String()}}
	}
	return q.decideSwitchover(node)
}

func (q *takeoverEval) decideSwitchover(node string) Plan {
	input := q.decisionInput(node, q.Stands[node].Next)
	input.Shrink = q.Stands[node].Shrink
	return Decide(input)
}

func newTakeoverEval(p TakeoverInput) *takeoverEval {
	q := &takeoverEval{TakeoverInput: p, answers: map[string]Answer{}}
	for _, a := range p.Answers {
		if a.Reachable && a.Node != p.Without {
			q.answers[a.Node] = a
		}
	}
	return q
}

// takeoverEval holds the state of one forecast.
type takeoverEval struct {
	TakeoverInput
	answers map[string]Answer // answers of the surviving nodes
}

// voters returns the nodes that vote in elections and, if Voted is set, on the token. A joining
// node does neither yet.
func (q *takeoverEval) voters() []string {
	return slices.DeleteFunc(slices.Concat(q.Nodes, q.Witnesses), func(n string) bool { return slices.Contains(q.Away, n) || q.Members.Joins(n) })
}

// tokenBlocker returns the reason why no node could acquire the token, or nil.
func (q *takeoverEval) tokenBlocker() *Refusal {
	var left, missing, waiting, faulty []string
	for _, n := range q.voters() {
		_, here := q.answers[n]
		switch s := q.Stands[n]; {
		case here && q.condition(n).checkDisk(n) != nil:
			faulty = append(faulty, n)
		case here && q.condition(n).CanVote():
			left = append(left, n)
		case here:
			waiting = append(waiting, fmt.Sprintf("%s runs, but is %s", n, s.Voteless))
		case n != q.Without:
			missing = append(missing, n)
		}
	}
	need := len(q.voters())/2 + 1
	switch {
	case q.Voted && len(left) < need:
	case q.Unread != "":
		return briefRefusal(ReasonTokenStore, "the token cannot be read: "+q.Unread, "start or reconnect the token store")
	default:
		return nil
	}
	names := ""
	if len(left) > 0 {
		names = " (" + strings.Join(left, ", ") + ")"
	}
	for _, n := range q.Away {
		if _, here := q.answers[n]; here {
			waiting = append(waiting, n+" runs, but has not been readmitted")
		} else {
			missing = append(missing, n)
		}
	}
	fact := "quorum would be lost"
	if q.Without == "" {
		fact = "there is no quorum"
	}
	fact = fmt.Sprintf("%s: %d of %d voters left%s, %d required", fact, len(left), len(q.voters()), names, need)
	if len(waiting) > 0 && len(left) == 0 && len(missing) > 0 && q.Without == "" {
		// The first nodes of a new cluster cannot vote until the others run.
		fact = "there is no quorum yet: " + strings.Join(waiting, "; ")
	}
	switch {
	case slices.ContainsFunc(missing, q.isLate):
		return newRefusal(ReasonNoQuorum, fact+": "+q.describeLateness(missing), remedyLateVoters)
	case len(missing) > 0:
		return newRefusal(ReasonNoQuorum, fact, "start "+strings.Join(missing, ", "))
	case len(faulty) > 0:
		return newRefusal(ReasonNoQuorum, fact, "repair the disk of "+strings.Join(faulty, ", "))
	case len(waiting) > 0:
		return briefRefusal(ReasonNoQuorum, fact+"; "+strings.Join(waiting, "; "), "wait until those nodes vote; see replctl status")
	}
	return newRefusal(ReasonNoQuorum, fact, "add a voter with replctl node add")
}

// nodeBlocker returns the reason why node cannot be promoted regardless of the other nodes, or nil.
func (q *takeoverEval) nodeBlocker(node string) *Refusal {
	if _, here := q.answers[node]; !here {
		return newRefusal(ReasonNoAnswer, node+" does not answer", "start it")
	}
	if why := q.Stands[node].Unwritten; why != "" {
		return briefRefusal(ReasonTokenStore, fmt.Sprintf("%s could not write the token: %s", node, why), "let it write to the token store")
	}
	return cmp.Or(q.checkLead(node, ByOperator), q.condition(node).checkDisk(node))
}

// unreached returns the nodes that have answered the survey, but that candidate does not reach.
func (q *takeoverEval) unreached(candidate string) []string {
	down := func(n string) bool { return !q.answers[n].Reachable }
	return slices.DeleteFunc(slices.Clone(q.Stands[candidate].Unreached), down)
}

// healthBlocker returns why candidate would fail check, or get no token, without the nodes that it
// does not reach and those that cannot persist a vote or a grant (R34). Quorums keep their size.
func (q *takeoverEval) healthBlocker(candidate string, check func(*takeoverEval) *Refusal) *Refusal {
	left := &takeoverEval{TakeoverInput: q.TakeoverInput, answers: maps.Clone(q.answers)}
	var facts, remedies []string
	for _, n := range q.unreached(candidate) {
		delete(left.answers, n)
		facts = append(facts, candidate+" does not reach "+n)
		remedies = append(remedies, "repair the network between "+candidate+" and "+n)
	}
	for _, n := range slices.Concat(q.Nodes, q.Witnesses) {
		if why := q.condition(n).checkDisk(n); why != nil {
			delete(left.answers, n)
			facts, remedies = append(facts, why.Fact), append(remedies, why.Remedy)
		}
	}
	if len(facts) == 0 {
		return nil
	}
	why := cmp.Or(left.tokenBlocker(), check(left))
	if why == nil {
		return nil
	}
	return newRefusal(why.Reason, strings.Join(facts, ", and "), strings.Join(remedies, ", and "))
}

// blocker applies a rule to a candidate: to all nodes that answer, and to those that could help it.
func (q *takeoverEval) blocker(candidate string, rule func(*takeoverEval, string) *Refusal) *Refusal {
	check := func(q *takeoverEval) *Refusal { return rule(q, candidate) }
	return cmp.Or(check(q), q.healthBlocker(candidate, check))
}

// condition returns the condition of a reachable node.
func (q *takeoverEval) condition(node string) Condition {
	return q.Stands[node].condition(q.answers[node])
}

// mayVote reports whether node answers from a data directory that may vote in elections and grant a
// lease (R16).
func (q *takeoverEval) mayVote(node string) bool {
	a := q.answers[node]
	return a.Reachable && (q.Members == nil || q.Members.Incarnations[node].MayVote(a.Incarnation))
}

// checkLead applies [Condition.CheckLead] to a reachable data node.
func (q *takeoverEval) checkLead(node string, on Occasion) *Refusal {
	silent := slices.ContainsFunc(q.Nodes, func(n string) bool { return !q.answers[n].Reachable || !q.condition(n).hasOwnLog() })
	return q.condition(node).CheckLead(node, on, !silent)
}

// promotionBlocker returns the reason why promoting node would require consent to data loss, or
// nil. It ignores the k of the next epoch, because an operator can lower it.
func (q *takeoverEval) promotionBlocker(node string) *Refusal {
	if why := q.nodeBlocker(node); why != nil {
		return why
	}
	p := Decide(q.decisionInput(node, wal.SyncSet{Members: q.Nodes}))
	if p.Allowed && !p.Bootstrap {
		return nil
	}
	reason, remedy := ReasonAllBlank, "mount the data volumes"
	if !p.Allowed {
		reason, remedy = p.Refusals[0].Reason, p.Refusals[0].Remedy
	}
	if reason == ReasonUnproven && q.Without != "" {
		// One of the missing nodes is only assumed to be down.
		remedy = "start the other data nodes, wait until they are in the sync set, and keep sync.k above 0"
	}
	return briefRefusal(reason, fmt.Sprintf("promoting %s could lose acknowledged writes: %s", node, p.explanation()), remedy)
}

// decisionInput returns the input that the promotion rule (R5) would receive.
func (q *takeoverEval) decisionInput(node string, next wal.SyncSet) DecisionInput {
	s := DecisionInput{Candidate: node, Nodes: q.Nodes, Token: q.Token, Shared: q.Shared, Next: next}
	for _, n := range q.Nodes {
		a, here := q.answers[n]
		if !here {
			a = Answer{Node: n, Err: "assumed to be down"}
		}
		s.Answers = append(s.Answers, a)
	}
	for _, w := range q.Witnesses { // witnesses contribute only observed positions (R11)
		if a, here := q.answers[w]; here {
			s.Answers = append(s.Answers, Answer{Node: w, Reachable: true, Role: RoleWitness, Seen: a.Seen})
		}
	}
	return s
}

// eligibility returns the eligibility of a reachable node. Maintenance mode is gossiped, so it
// applies to all nodes if any node reports it.
func (q *takeoverEval) eligibility(node string) eligibility {
	hot := !slices.Contains(q.Witnesses, node) && !q.condition(node).Lagged
	return eligibility{automatic: q.Stands[node].Automatic, paused: q.paused(), hotCandidate: hot && q.checkLead(node, ByElection) == nil}
}

// autoFailoverBlocker returns the reason why a promotable node would not take over automatically,
// or could not commit afterwards. It returns nil if the node would serve.
func (q *takeoverEval) autoFailoverBlocker(node string) *Refusal {
	s, own := q.Stands[node], q.eligibility(node)
	switch {
	case own.checkAutomatic() == reasonPaused:
		return newRefusal(ReasonFailoverPaused, node+" would not take over: failover is paused", "replctl resume")
	case own.checkAutomatic() != eligible:
		fact := node + " would not take over: its failover.mode is manual"
		return newRefusal(ReasonManualMode, fact, "set it to automatic, as on the other nodes")
	case q.Members.servesWithoutLease() && q.Members.Holder == q.Without:
		fact := fmt.Sprintf("%s may serve without a majority, so no other node can be elected: it began epoch %d with failover.mode manual",
			q.Without, q.Members.Epoch)
		return newRefusal(ReasonManualMode, fact, "set it to automatic there, then run replctl switchover")
	case q.checkLead(node, ByElection) != nil:
		return q.checkLead(node, ByElection)
	case s.Full: // it would be elected, but only to serve reads
		return Condition{Full: true}.CheckLead(node, ByHandOver, false)
	}
	return q.checkInTime(node, func(q *takeoverEval) *Refusal {
		return cmp.Or(q.electionBlocker(node), q.commitBlocker(node))
	})
}

// commitBlocker returns the reason why node could not commit writes once it is elected, or nil.
func (q *takeoverEval) commitBlocker(node string) *Refusal {
	s := q.Stands[node]
	next := q.decisionInput(node, s.Next)
	next.Shrink, next.AllowDataLoss = s.Shrink, s.Consents != ""
	if !Decide(next).Allowed {
		fact := fmt.Sprintf("%s could not commit writes: they need %d synchronous standbys, and too few would be left", node, s.Next.K)
		return newRefusal(ReasonTooFewStandbys, fact, q.remedyTooFewStandbys(s.Next.K))
	}
	return nil
}

// remedyTooFewStandbys returns how a group can commit with k standbys while one node is down. The
// way that keeps every copy comes first (R41).
func (q *takeoverEval) remedyTooFewStandbys(k int) string {
	down := func(n string) bool { return n != q.Without && !q.answers[n].Reachable }
	switch {
	case len(q.Nodes) == 2 && len(q.Witnesses) > 0:
		return "turn the witness into a data node (docs/operating/witness.md), " + remedyOneCopy
	case len(q.Nodes) == 2:
		return "add a data node, " + remedyOneCopy
	case slices.ContainsFunc(q.Nodes, down):
		return "start the other nodes"
	case k > 1:
		return "add a data node, or accept fewer copies while a node is down with sync.policy: shrink"
	}
	return "list every data node in sync.members, " + remedyOneCopy
}

const remedyOneCopy = "or accept one copy while a data node is down with sync.policy: shrink"

// electionBlocker returns the reason why the other voters would not elect node, or nil.
func (q *takeoverEval) electionBlocker(node string) *Refusal {
	objects := func(v string) ineligibleReason { return q.eligibility(v).checkVoteSupport(q.Stands[node].Lagged) }
	voters := q.voters()
	if s := q.Stands[node]; len(s.Nodes) > 0 { // the candidate counts the votes by its own view
		voters = slices.Concat(s.Nodes, s.Witnesses)
	}
	t := q.Members.tally(node, voters, q.Away, func(v string) bool {
		return q.mayVote(v) && objects(v) == eligible && q.Stands[v].acceptsCandidate(node)
	})
	if t.won {
		return nil
	}
	if t.support >= t.quorum() {
		fact := node + " would lack a majority of the voters from before the last membership change"
		return newRefusal(ReasonNoQuorum, fact, "start the other nodes")
	}
	var against []string
	fix := "start the other nodes"
	for _, v := range t.voters {
		switch b := objects(v); {
		case !q.answers[v].Reachable:
		case !q.mayVote(v):
			against = append(against, v+" (its data directory is new)")
		case !q.Stands[v].acceptsCandidate(node):
			against = append(against, fmt.Sprintf("%s (its configuration does not list %s as a data node)", v, node))
			fix = "give all nodes the same peers and nodes settings, and restart " + v
		case b == reasonManual:
			against = append(against, v+" (its failover.mode is manual)")
		case b == reasonHotStandby:
			against = append(against, v+" (a hot standby)")
		}
	}
	fact := fmt.Sprintf("%s would be supported by %d of %d voters, %d required", node, t.support, len(t.voters)+1, t.quorum())
	return newRefusal(ReasonNoQuorum, fact+formatOpponents(against), fix)
}

func formatOpponents(against []string) string {
	if len(against) == 0 {
		return ""
	}
	return "; voting against: " + strings.Join(against, ", ")
}
