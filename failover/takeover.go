package failover

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"repld/wal"
)

// Stand is what a node says of its part in a failover, besides what its log tells: how it is set up, and what is in its way.
type Stand struct {
	Automatic bool        `json:"automatic"`           // it would take over, and support others, without a person
	Paused    bool        `json:"paused,omitempty"`    // a person told the nodes to do nothing by themselves
	Lagged    bool        `json:"lagged,omitempty"`    // it goes after hot standbys
	Next      wal.SyncSet `json:"next,omitzero"`       // what an epoch of its own begins with
	Shrink    bool        `json:"shrink,omitempty"`    // or with fewer copies, if too few members are left
	Consents  string      `json:"consents,omitempty"`  // what may be lost now by the consent given beforehand, "" for nothing
	Unfit     string      `json:"unfit,omitempty"`     // why a promotion would be refused there
	Full      bool        `json:"full,omitempty"`      // its disk is: it would take no writes
	Voteless  string      `json:"voteless,omitempty"`  // why its vote on the token does not count, when nodes keep that by majority
	Unwritten string      `json:"unwritten,omitempty"` // why it could not write the token, when that is elsewhere

	// Older releases leave these empty.
	Service   *Service `json:"service,omitempty"`
	Nodes     []string `json:"nodes,omitempty"`     // the data nodes in its view: it votes for no other
	Witnesses []string `json:"witnesses,omitempty"` // the other voters in its view
}

// acceptsCandidate reports whether the node takes candidate for a data node, as Detector.Judge does.
func (s Stand) acceptsCandidate(candidate string) bool {
	return len(s.Nodes) == 0 || slices.Contains(s.Nodes, candidate)
}

// Prospect is everything that decides what follows on the death of the active. Facts are gathered by the caller.
type Prospect struct {
	Without   string           // the active, taken to be gone; "" when there is none
	Nodes     []string         // data nodes
	Witnesses []string         // voters without data
	Answers   []Answer         // of all of them, to a survey
	Stands    map[string]Stand // of all that answered
	Token     Record
	Unread    string   // why the token cannot be read now
	Members   *Members // as recorded (R16); nil when nobody has
	Away      []string // voters that a person gave up, until they are back
	Shared    bool     // all nodes see the same token
	Voted     bool     // the token is kept by the nodes and witnesses, by majority
}

// Outlook is what would follow.
type Outlook struct {
	Meant bool     // nodes are to take over by themselves, and no person paused that
	Heirs []string // nodes that would
	Able  []string // nodes that a person could promote without consent to loss
	Why   []string // there are no heirs: each sentence ends with what to do

	// Mismatches describes each standby whose Service differs from the active's.
	Mismatches []string
}

// Stuck reports whether nobody would take over although somebody is to.
func (o *Outlook) Stuck() bool { return o != nil && o.Meant && len(o.Heirs) == 0 }

// TakeOver says whether somebody would take over by itself if the active died now, and if not, why (R18). It grants nothing: what binds is asked again when it comes to that.
func TakeOver(p Prospect) Outlook {
	q := evaluate(p)
	o := Outlook{Meant: p.Meant(), Mismatches: p.mismatches()}
	if why := q.tokenStuck(); why != "" {
		o.Why = []string{why}
		return o
	}
	for _, n := range p.Nodes {
		if n == p.Without {
			continue
		}
		if why := q.unable(n); why != "" {
			o.Why = append(o.Why, why)
			continue
		}
		o.Able = append(o.Able, n)
		if why := q.unwilling(n); why != "" {
			o.Why = append(o.Why, why)
		} else {
			o.Heirs = append(o.Heirs, n)
		}
	}
	for _, n := range p.Nodes { // whose promotion needs the consent that was given beforehand
		if s := p.Stands[n]; s.Consents != "" && !slices.Contains(o.Able, n) && q.fit(n) == "" && q.unwilling(n) == "" {
			o.Heirs = append(o.Heirs, n)
		}
	}
	if len(o.Heirs) > 0 {
		o.Why = nil
	}
	usable := slices.DeleteFunc(slices.Clone(o.Heirs), func(n string) bool { return p.lacks(n, p.Without) != "" })
	o.Heirs = slices.Concat(usable, without(o.Heirs, usable))
	return o
}

// mismatches compares the Service of each standby with the active's. It looks both ways, because
// the node with the lesser one may have become the active already.
func (p *Prospect) mismatches() (all []string) {
	for _, n := range p.Nodes {
		if text := cmp.Or(p.lacks(n, p.Without), p.lacks(p.Without, n)); text != "" {
			all = append(all, text)
		}
	}
	return all
}

// lacks describes what node lacks of the Service of other, "" if nothing.
func (p *Prospect) lacks(node, other string) string {
	parts := p.Stands[node].Service.Lacks(p.Stands[other].Service)
	if len(parts) == 0 {
		return ""
	}
	return fmt.Sprintf("%s lacks these settings of %s: %s", node, other, strings.Join(parts, ", "))
}

// Meant reports whether nodes are to take over by themselves, and no person paused that.
func (p *Prospect) Meant() bool {
	return !p.paused() && p.anyStand(func(s Stand) bool { return s.Automatic })
}

func (p *Prospect) paused() bool { return p.anyStand(func(s Stand) bool { return s.Paused }) }

func (p *Prospect) anyStand(is func(Stand) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(p.Stands)), is)
}

// Unable says why node could not be promoted by a person without consent to loss if the active died now, "" if it could.
func Unable(p Prospect, node string) string {
	q := evaluate(p)
	return cmp.Or(q.tokenStuck(), q.unable(node))
}

func evaluate(p Prospect) *prospect {
	q := &prospect{Prospect: p, answers: map[string]Answer{}}
	for _, a := range p.Answers {
		if a.Reachable && a.Node != p.Without {
			q.answers[a.Node] = a
		}
	}
	return q
}

// prospect is one evaluation.
type prospect struct {
	Prospect
	answers map[string]Answer // of those that are left
}

// voters are all that decide on who is alive and, when Voted, on the token.
func (q *prospect) voters() []string {
	return slices.DeleteFunc(slices.Concat(q.Nodes, q.Witnesses), func(n string) bool { return slices.Contains(q.Away, n) })
}

// tokenStuck says why the token could not be given to anybody, "" if it could.
func (q *prospect) tokenStuck() string {
	var left, missing []string
	for _, n := range q.voters() {
		_, here := q.answers[n]
		switch s := q.Stands[n]; {
		case here && s.Voteless == "":
			left = append(left, n)
		case n != q.Without:
			missing = append(missing, n)
		}
	}
	need := len(q.voters())/2 + 1
	switch {
	case q.Voted && len(left) < need:
	case q.Unread != "":
		return "the token cannot be read: " + q.Unread
	default:
		return ""
	}
	return fmt.Sprintf("quorum would be lost: %d of %d voters left (%s), %d required; start %s", len(left), len(q.voters()), strings.Join(left, ", "), need, strings.Join(append(missing, q.Away...), ", "))
}

// fit says why node cannot be promoted whatever the others have, "" if it can.
func (q *prospect) fit(node string) string {
	a, here := q.answers[node]
	s := q.Stands[node]
	switch {
	case !here:
		return node + " does not answer; start it"
	case a.Stateless != "":
		return fmt.Sprintf("%s has no state: %s", node, a.Stateless)
	case s.Unwritten != "":
		return fmt.Sprintf("%s could not write the token: %s", node, s.Unwritten)
	}
	switch q.standing(node).stands() {
	case barUnfit:
		return fmt.Sprintf("%s cannot be promoted: %s", node, s.Unfit)
	case barBlank:
		return node + " has no data: it becomes eligible once it has been seeded"
	case barHeld:
		return node + " is held: an operator has paused applying; replctl release"
	}
	return "" // a person may promote an incomplete log: it is filled first
}

// unable says why a promotion of node would be refused without consent to loss, "" if it would not. How many copies the next epoch promises is no matter: a person may ask for fewer.
func (q *prospect) unable(node string) string {
	if why := q.fit(node); why != "" {
		return why
	}
	if p := Decide(q.situation(node, wal.SyncSet{Members: q.Nodes})); !p.Allowed || p.Bootstrap {
		return fmt.Sprintf("promoting %s could lose acknowledged writes: %s", node, p.why())
	}
	return ""
}

// situation is what the promotion rule (R5) would be asked.
func (q *prospect) situation(node string, next wal.SyncSet) Situation {
	s := Situation{Candidate: node, Nodes: q.Nodes, Token: q.Token, Shared: q.Shared, Next: next}
	for _, n := range q.Nodes {
		a, here := q.answers[n]
		if !here {
			a = Answer{Node: n, Err: "assumed to be down"}
		}
		s.Answers = append(s.Answers, a)
	}
	for _, w := range q.Witnesses { // of them the rule takes only how far they saw the logs (R11)
		if a, here := q.answers[w]; here {
			s.Answers = append(s.Answers, Answer{Node: w, Reachable: true, Role: RoleWitness, Seen: a.Seen})
		}
	}
	return s
}

// standing is what the rules of an election ask of a node that answers. Maintenance spreads, so one node that knows of it stands for all.
func (q *prospect) standing(node string) standing {
	a, s := q.answers[node], q.Stands[node]
	return standing{
		automatic: s.Automatic, paused: q.paused(), witness: slices.Contains(q.Witnesses, node), lagged: s.Lagged,
		blank: a.Blank, held: a.Held, voter: a.Voter, unfit: s.Unfit != "" || a.Stateless != "",
	}
}

// unwilling says why node, which is fit, would not be promoted without a person, or could commit nothing then; "" if it would serve.
func (q *prospect) unwilling(node string) string {
	s, own := q.Stands[node], q.standing(node)
	switch {
	case own.idle() == barPaused:
		return fmt.Sprintf("%s would not take over: failover is paused; replctl resume", node)
	case own.idle() != unbarred:
		return fmt.Sprintf("%s would not take over: its failover.mode is manual; set it to automatic, as on the other nodes", node)
	case q.Members.unleased() && q.Members.Holder == q.Without:
		return fmt.Sprintf("%s may serve without a majority, so no other node can be elected: it began epoch %d with failover.mode manual; set it to automatic there, then run replctl switchover", q.Without, q.Members.Epoch)
	case own.stands() != unbarred:
		return node + " is not eligible yet: its log is not known to be complete"
	case s.Full:
		return fmt.Sprintf("%s would reject writes: its disk is full; free disk space on that node", node)
	}
	if why := q.unsupported(node); why != "" {
		return why
	}
	next := q.situation(node, s.Next)
	next.Shrink, next.AllowDataLoss = s.Shrink, s.Consents != ""
	if !Decide(next).Allowed {
		return fmt.Sprintf("%s could not commit writes: they need %d synchronous standbys, and too few would be left; set sync.policy: shrink, or start the other nodes", node, s.Next.K)
	}
	return ""
}

// unsupported says why the other voters would not elect node, "" if they would.
func (q *prospect) unsupported(node string) string {
	objects := func(v string) bar { return q.standing(v).supports(q.Stands[node].Lagged) }
	voters := q.voters()
	if s := q.Stands[node]; len(s.Nodes) > 0 { // the candidate counts the votes by its own view
		voters = slices.Concat(s.Nodes, s.Witnesses)
	}
	t := q.Members.tally(node, voters, q.Away, func(v string) bool {
		return q.answers[v].Reachable && objects(v) == unbarred && q.Stands[v].acceptsCandidate(node)
	})
	if t.won {
		return ""
	}
	if t.support >= t.need() {
		return fmt.Sprintf("%s would lack a majority of the voters from before the last membership change; start the other nodes", node)
	}
	var against []string
	fix := "start the other nodes"
	for _, v := range t.voters {
		switch b := objects(v); {
		case !q.answers[v].Reachable:
		case !q.Stands[v].acceptsCandidate(node):
			against = append(against, fmt.Sprintf("%s (its configuration does not list %s as a data node)", v, node))
			fix = "give all nodes the same peers and nodes settings, and restart " + v
		case b == barManual:
			against = append(against, v+" (its failover.mode is manual)")
		case b == barHot:
			against = append(against, v+" (a hot standby)")
		}
	}
	return fmt.Sprintf("%s would be supported by %d of %d voters, %d required%s; %s", node, t.support, len(t.voters)+1, t.need(), besides(against), fix)
}

func besides(against []string) string {
	if len(against) == 0 {
		return ""
	}
	return "; voting against: " + strings.Join(against, ", ")
}
