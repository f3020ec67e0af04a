package group

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"repld/failover"
	"repld/internal/group/api"
	"repld/internal/group/election"
	"repld/internal/group/peers"
	"repld/internal/group/refusal"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/wal"
)

// SurveyResponse is a node's response to a survey. Nodes of the first release omit and ignore the
// Stand field.
type SurveyResponse struct {
	failover.Answer
	Stand *failover.FailoverStatus `json:"stand,omitempty"`
}

// NodesByRole lists the data nodes and the witnesses in this node's view, itself included.
func (o *Options) NodesByRole() (data, witnesses []string) {
	return append(o.OtherNodes(), o.Own).Roles()
}

// failoverProblems returns the problems that SENTINEL CKQUORUM reports for a forecast, or "" if
// there are none or o is nil.
func failoverProblems(o *failover.TakeoverForecast) string {
	if o.Stuck() {
		return strings.Join(o.Why, "; ")
	}
	return strings.Join(admin.ValueOrZero(o).Mismatches, "; ")
}

// NonVotingReason returns why a node cannot vote on the token, or "" if it can or the token store
// is not Raft.
func NonVotingReason(t *admin.TokenVoter) string {
	if t == nil || (t.Started && t.WaitingFor == "") {
		return ""
	}
	return "not voting yet: " + t.WaitingFor
}

// GatherTakeoverInput collects the input of a failover forecast (R18): the token, and a promotion
// survey that includes the witnesses. answer returns this node's own response.
func GatherTakeoverInput(
	ctx context.Context, o *Options, answer func() SurveyResponse, all *peers.Client,
	token failover.Store, m *election.Members, voter *election.Voter, without string,
) failover.TakeoverInput {
	own := answer()
	p := failover.TakeoverInput{
		Without: without,
		Members: m.Get(),
		Shared:  token.Shared(),
		Voted:   o.Raft != nil && o.Token == nil,
		Stands:  map[string]failover.FailoverStatus{own.Node: *own.Stand},
	}
	p.Outdated = m.Outdated()
	p.Beats = voter.Heartbeats()
	p.PreferZone = o.Failover.PreferZone
	if s, ok := token.(interface{ Away() []string }); ok {
		p.Away = s.Away()
	}
	for _, peer := range o.OtherNodes() {
		if peer.Witness {
			p.Witnesses = append(p.Witnesses, peer.Name)
		} else {
			p.Nodes = append(p.Nodes, peer.Name)
		}
	}
	if own.Role == failover.RoleWitness {
		p.Witnesses = append(p.Witnesses, own.Node)
	} else {
		p.Nodes = append(p.Nodes, own.Node)
	}
	slices.Sort(p.Nodes)
	var farthest time.Duration
	for _, peer := range o.PeerNames() {
		farthest = max(farthest, voter.UsualRoundTrip(peer))
	}
	round, cancel := context.WithTimeout(ctx, o.Timeouts().Forecast(farthest))
	defer cancel()
	read := make(chan error, 1)
	go func() {
		var err error
		p.Token, err = token.Load(round)
		read <- err
	}()
	var mu sync.Mutex
	p.Answers = all.WithPeers(o.PeerNames()).Survey(round, false, peers.SurveyOptions{},
		func(ctx context.Context, peer string) (failover.Answer, error) {
			var a SurveyResponse
			err := all.Call(ctx, peer, peers.PathSurvey, nil, &a)
			if a.Stand == nil { // not reported: assume that all nodes have the same configuration
				a.Stand = &failover.FailoverStatus{
					Automatic: o.Failover.Mode == settings.FailoverAutomatic,
					Shrink:    o.usesShrinkPolicy("") && token.Shared(),
					Next:      wal.SyncSet{Members: o.Sync.Members, K: o.Sync.K},
				}
			}
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				p.Stands[peer] = *a.Stand
			}
			return a.Answer, err
		})
	own.Reachable = true
	p.Answers = refreshStaleAnswers(ctx, all, append(p.Answers, own.Answer), own.Node, func() failover.Answer { return answer().Answer })
	if err := <-read; err != nil {
		p.Unread = err.Error()
	}
	return p
}

// AddTakeoverForecast adds to a status which nodes would take over from the active and which can be
// promoted.
func AddTakeoverForecast(c *admin.ClusterStatus, p failover.TakeoverInput) failover.TakeoverForecast {
	if p.Unread != "" {
		text := "the token store does not answer, so no node can be promoted: " + p.Unread
		if p.Voted {
			text = "no majority of the voters confirms the token (leader lock), so no node can be elected (" + p.Unread + ")"
		}
		c.RaiseAlarm("no-token", text)
	}
	api.ApplyToken(c, p)
	o := failover.TakeOver(p)
	if why := newVotersProblem(*c); why != nil && p.Unread != "" && len(o.Why) > 0 {
		// The forecast would advise to start nodes that run.
		o.Why, o.Refusals = []string{why.String()}, []failover.Refusal{*why}
	}
	api.ApplyForecast(c, o.Able)
	c.TakeOver = &admin.TakeoverForecast{Enabled: o.Meant, Successors: o.Heirs, Why: o.Why, Mismatches: o.Mismatches}
	c.TakeOver.Refusals = refusal.List(o.Refusals...)
	for _, n := range c.Nodes {
		if p.Stands[n.Node].Stopping {
			c.TakeOver.Stopping = append(c.TakeOver.Stopping, n.Node)
		}
	}
	if len(o.Mismatches) > 0 {
		c.RaiseAlarm("service-differs", fmt.Sprintf(
			"a failover can lock clients out or stop the archive: %s; %s",
			strings.Join(o.Mismatches, "; "), admin.MismatchRemedy))
	}
	if refusesWrites(*c, p) {
		c.Remedies = failover.Remedies(p)
	}
	if c.Active != "" && o.Stuck() {
		c.RaiseAlarm("no-take-over", noSuccessorMessage(c.Active, o))
	}
	if o.CatchUp != nil && !o.Stuck() {
		c.TakeOver.Awaits = o.CatchUp.Nodes
		c.RaiseAlarm("failover-waits", catchUpMessage(c.Active, *o.CatchUp))
	}
	return o
}

// withRestore adds a restore to the remedies of a group whose data nodes have all lost their data.
// [failover.Remedies] names it only once a majority votes.
func withRestore(remedies []string, p failover.TakeoverInput) []string {
	const restore = "replctl restore --in-place --latest"
	blank, hadData := 0, false
	for _, a := range p.Answers {
		hadData = hadData || a.Earlier != ""
		if a.Reachable && a.Blank && slices.Contains(p.Nodes, a.Node) {
			blank++
		}
	}
	named := slices.ContainsFunc(remedies, func(r string) bool { return strings.HasSuffix(r, restore) })
	if named || !hadData || blank < len(p.Nodes) || len(remedies) == 0 {
		return remedies
	}
	// The last remedy is the one that gives up the most.
	return slices.Insert(remedies, max(len(remedies)-1, 1),
		"if their data is lost for good, but archived: start all nodes, then run "+restore)
}

// refusesWrites reports whether the group has no active, or one that cannot serve or is full.
func refusesWrites(c admin.ClusterStatus, p failover.TakeoverInput) bool {
	cannotServe := slices.ContainsFunc(c.Nodes, func(n admin.NodeStatus) bool { return n.Node == c.Active && n.NotServing != "" })
	return c.LacksActive() || (cannotServe && len(c.Nodes) > 1) || p.Stands[c.Active].Full
}

// catchUpMessage returns the message that explains what a failover from active would wait for, or,
// if active is "", what the next active waits for.
func catchUpMessage(active string, wait failover.CatchUp) string {
	if active == "" {
		return "the next active can serve only once " + wait.String()
	}
	return fmt.Sprintf("if %s failed now, no node would serve until %s; stop no node until then", active, wait)
}

// noSuccessorMessage returns the message that explains why no node would take over from active.
func noSuccessorMessage(active string, o failover.TakeoverForecast) string {
	return fmt.Sprintf("if %s failed now, no node would take over: %s", active, strings.Join(o.Why, "; "))
}
