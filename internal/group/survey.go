package group

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"repld/failover"
	"repld/failover/raftstore"
	"repld/internal/group/alarms"
	"repld/internal/group/api"
	"repld/internal/group/archiving"
	"repld/internal/group/election"
	"repld/internal/group/healthcheck"
	"repld/internal/group/origin"
	"repld/internal/group/peers"
	"repld/internal/group/repair"
	"repld/internal/group/standbylease"
	"repld/internal/group/store"
	"repld/internal/group/writes"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/replicate"
	"repld/wal"
)

// surveyor answers the surveys of other nodes, and runs this node's own: for a promotion (R5), and
// for the failover forecast (R18). A survey changes no epoch and no log. Its methods may be called
// from any goroutine.
type surveyor struct {
	o             *Options
	self          *nodeRole
	policy        *policy
	incarnation   string
	log           *wal.Log
	state         *store.State
	store         *store.Store
	hold          *applyHold
	diverged      *divergedTracker
	scrub         *repair.Scrubber
	seq           *writes.Sequencer
	commit        *writes.CommitTracker
	peers         *peers.Client
	witnesses     *peers.Client
	receiver      *replicate.Receiver
	fence         *failover.Fence
	ledger        *standbylease.Ledger
	token         failover.Store
	raft          *raftstore.Store
	runner        *failover.Runner
	origin        *origin.Guard
	members       *election.Members
	voter         *election.Voter
	peerPositions *election.PeerPositions
	maintenance   *maintenance
	autoPromoter  *autoPromoter
	blockers      *promotionBlockers
	probe         *healthcheck.Probe
	archiver      *archiving.Archiver
	alarms        *alarms.Registry

	forecast atomic.Pointer[failover.TakeoverForecast] // of the last status request
}

// Answer returns this node's answer to a survey. After a grant it also serves as the answer
// to a fence request, because older epochs can no longer change the log.
func (sv *surveyor) Answer() failover.Answer {
	st := sv.fence.State()
	a := st.Answer(sv.o.Name)
	a.Incarnation = sv.incarnation
	a.Role = sv.reportedRole()
	a.Position = sv.log.Durable()
	a.LogStart = sv.log.Start().LSN
	a.SetAside = *sv.diverged.end.Load()
	a.Committed = sv.commit.LSN()
	a.Applied = sv.state.Applied().LSN
	a.SetCondition(sv.condition(st))
	a.LeaseOf, a.LeaseLeft = sv.voter.OutstandingLease(a.Epoch)
	a.StandbyLeases = sv.ledger.Outstanding()
	a.Seen = sv.peerPositions.All()
	a.Members = sv.members.Get().Told()
	a.Disputes = sv.alarms.Get(origin.AlarmConflict) != ""
	a.Solo, a.SharedUntil = sv.origin.IsSoleMember(), sv.origin.Record().SharedUntil
	a.FirstEpoch = sv.origin.Record().FirstEpoch
	if id := sv.members.Get().HistoryID(); a.Blank && id != "" {
		a.Earlier = "the group has had data (history " + id + ")"
	}
	return a
}

// response returns this node's response to a survey.
func (sv *surveyor) response() SurveyResponse {
	a, s := sv.Answer(), sv.takeoverStatus()
	s.SetCondition(a.Condition())
	return SurveyResponse{a, &s}
}

// takeoverStatus returns this node's failover settings and blockers, as reported in a survey.
func (sv *surveyor) takeoverStatus() failover.FailoverStatus {
	s := failover.FailoverStatus{
		Automatic: sv.o.Failover.Mode == settings.FailoverAutomatic,
		Paused:    sv.maintenance.Get().On,
		Next:      sv.policy.nextEpochSyncSet(),
		Shrink:    sv.policy.mayStartWithSmallerSyncSet(),
		Unwritten: admin.ValueOrZero(sv.blockers.tokenProblem.Load()),
		Voteless:  NonVotingReason(api.TokenStatus(sv.raft)),
		Service:   sv.o.Service(),
		Unreached: sv.unreachedPeers(),
		Late:      sv.voter.LateVoters(sv.o.maxElectionRoundTrip()),
		Stopping:  sv.o.Stopping != nil && sv.o.Stopping(),
	}
	s.Nodes, s.Witnesses = sv.o.NodesByRole()
	s.CatchingUp = sv.runner.CatchingUp()
	if sv.o.Failover.AllowsLoss() && sv.self.RemoteEpochHolder() != "" {
		if loss, ok := sv.autoPromoter.checkMaxLoss(failover.Plan{Target: sv.log.Durable()}); ok {
			s.Consents = loss
		}
	}
	return s
}

// unreachedPeers returns the peers that lack a session with this node, or miss heartbeats.
func (sv *surveyor) unreachedPeers() (names []string) {
	for _, peer := range sv.o.PeerNames() {
		if !sv.peers.Mesh.Connected(peer) || sv.voter.Suspected(peer) ||
			sv.voter.Unsteady(peer) {
			names = append(names, peer)
		}
	}
	return names
}

// lacksActiveService reports whether this node lacks part of the last active's service.
func (sv *surveyor) lacksActiveService() bool {
	return len(sv.o.Service().Lacks(sv.autoPromoter.activeService.Load())) > 0
}

// refusedAsReplaced reports whether a peer's last word was that another directory has this node's
// name. This one may then lack what the other acknowledged, so its log does not count (R11).
func (sv *surveyor) refusedAsReplaced() bool {
	if sv.self.Active() || sv.self.IsFollowing() {
		return false
	}
	return slices.ContainsFunc(sv.peers.Mesh.Peers(), func(p replicate.PeerStatus) bool {
		r := p.Refusal
		return !p.Connected && r.Remote && r.Code == replicate.RefuseIncarnation && !sv.members.Get().IsOut(p.Name) &&
			r.At.After(p.Since) && time.Since(r.At) < refusalCounts
	})
}

// refusalCounts is how long a refusal counts. A peer that stays up repeats it every two seconds.
const refusalCounts = 15 * time.Second

// askAll surveys all nodes for a promotion. It also starts a background check of this node's log
// tail. [host.StopFollowing] reports any damage.
func (sv *surveyor) askAll(ctx context.Context) []failover.Answer {
	go func() { _ = sv.scrub.CheckTail(context.WithoutCancel(ctx)) }()
	next := sv.policy.nextEpochSyncSet()
	if sv.policy.mayStartWithSmallerSyncSet() {
		next.K = 0 // the sync set may shrink, so do not wait for a failed standby
	}
	witnessed := surveyWitnesses(ctx, sv.witnesses, sv.voter.Suspected)
	all := sv.peers.Survey(ctx, false, sv.surveyOptions(0, next), func(ctx context.Context, peer string) (a failover.Answer, err error) {
		err = sv.peers.Call(ctx, peer, peers.PathSurvey, nil, &a)
		return a, err
	})
	witnesses := witnessed() // first, because a blank node learns the history id from them
	own := sv.Answer()
	if own.Blank && sv.o.GrownFromOneNode && own.Earlier == "" {
		own.Earlier = "the first node must run in the directory that it had without peers"
	}
	if own.Blank && own.Earlier == "" {
		own.Earlier = sv.blankStartBlocker(ctx)
	}
	all = append(append(all, own), witnesses...)
	return refreshStaleAnswers(ctx, sv.peers, all, sv.o.Name, sv.Answer)
}

// surveyOptions returns options that let a survey finish without the suspected nodes if rule R5 is
// met without them. The token is not known here, so the stricter rule for private token stores
// applies.
func (sv *surveyor) surveyOptions(fenced wal.Epoch, next wal.SyncSet) peers.SurveyOptions {
	return peers.SurveyOptions{Suspected: sv.voter.Suspected, Enough: func(answers []failover.Answer) bool {
		return failover.Decide(failover.DecisionInput{
			Candidate: sv.o.Name, Nodes: sv.policy.dataNodes(), Answers: append(answers, sv.Answer()), Next: next, Fenced: fenced,
		}).Allowed
	}}
}

const archivedDataFact = "the archive holds data of this group (see replctl restore --in-place)"

// noteArchivedData tells a forecast what a promotion would find: a group whose data nodes are all
// blank is not new if its archive has data.
func (sv *surveyor) noteArchivedData(ctx context.Context, answers []failover.Answer) {
	used := func(a failover.Answer) bool { return a.Reachable && (a.Epoch > 0 || a.Earlier != "") }
	own := slices.IndexFunc(answers, func(a failover.Answer) bool { return a.Node == sv.o.Name })
	if own < 0 || !answers[own].Blank || slices.ContainsFunc(answers, used) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second) // a status must not wait for the archive
	defer cancel()
	if found, _ := sv.archiver.HasHistory(ctx); found {
		answers[own].Earlier = archivedDataFact
	}
}

// blankStartBlocker returns why the archive forbids starting with no data, or "" if it does not.
func (sv *surveyor) blankStartBlocker(ctx context.Context) string {
	switch found, err := sv.archiver.HasHistory(ctx); {
	case found:
		return archivedDataFact
	case err != nil:
		return fmt.Sprintf("the archive may hold data of this group and cannot be read (%v; "+
			"mount or repair it, then see replctl restore --in-place)", err)
	}
	if err := sv.archiver.CheckFolder(); err != nil {
		return fmt.Sprintf("the archive may be a share that is not mounted (%v; mount it, or let the "+
			"user of repld write there; under systemd, it must be in ReadWritePaths=)", err)
	}
	return ""
}

// takeoverInput collects the input of a failover forecast, assuming that the node named by without
// has failed.
func (sv *surveyor) takeoverInput(ctx context.Context, without string) failover.TakeoverInput {
	return GatherTakeoverInput(ctx, sv.o, sv.response, sv.peers, sv.token, sv.members, sv.voter, without)
}

// addForecast adds the failover forecast to a status of all nodes, and keeps it for the metrics.
func (sv *surveyor) addForecast(ctx context.Context, c *admin.ClusterStatus) {
	input := sv.takeoverInput(ctx, c.Active)
	sv.noteArchivedData(ctx, input.Answers)
	o := AddTakeoverForecast(c, input)
	if sv.o.Archive.Enabled() {
		c.Remedies = withRestore(c.Remedies, input)
	}
	if was := sv.forecast.Swap(&o); (failoverProblems(was) == "") != (failoverProblems(&o) == "") {
		// The cluster monitor gets here every few seconds.
		sv.o.quiescence.Wake() // so that the peers' role trackers poll again
	}
}

// FailoverBlocker returns why no node would take over from holder automatically, or "" if one would
// (R18).
func (sv *surveyor) FailoverBlocker(ctx context.Context, holder string) string {
	if o := failover.TakeOver(sv.takeoverInput(ctx, holder)); o.Stuck() {
		return noSuccessorMessage(holder, o)
	}
	return ""
}
