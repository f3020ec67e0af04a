package promoteplan

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"repld/failover"
	"repld/internal/group/refusal"
	"repld/internal/operate/admin"
	"repld/wal"
)

func at(lsn wal.LSN) wal.Position { return wal.Position{Epoch: 1, LSN: lsn} }

// world holds all that could be collected about b. The active of epoch 1 is a, and needs one ack of
// b or c. At first a is down, both other logs end at LSN 10, and so does the archive.
type world struct {
	Facts
	down                []string
	ends                map[string]wal.LSN
	grown               bool    // b has reached the end of the archive by the second survey
	archived, newest    wal.LSN // where the archived frames end without a gap, and after one
	onlyContinuesSource bool    // the archive does not continue the log of b
	liveVoter           string
	blocker             *failover.Refusal
}

func (w *world) survey(o failover.PromoteOptions) *Survey {
	sync := wal.SyncSet{Version: 1, Members: []string{"b", "c"}, K: 1}
	s := failover.DecisionInput{
		Candidate: "b", Nodes: []string{"a", "b", "c"}, Shared: w.Node.SharedToken, Next: wal.SyncSet{Members: []string{"a", "c"}, K: 1},
		Token:         failover.Record{Rev: 1, Epoch: 1, Holder: "a", Sync: sync},
		AllowDataLoss: o.AllowDataLoss || w.TokenLoss != nil, Cut: o.Cut, Unproven: o.Unproven, Above: o.Above,
	}
	if o.K != nil {
		s.Next.K = *o.K
	}
	for _, n := range s.Nodes {
		a := failover.Answer{Node: n}
		if !slices.Contains(w.down, n) {
			a = failover.Answer{Node: n, Reachable: true, Voter: true, Epoch: 1, Holder: "a", Sync: sync, Position: at(w.ends[n])}
			a.Held = n == "b" && w.Node.Held
		}
		s.Answers = append(s.Answers, a)
	}
	d := failover.Decide(s)
	return &Survey{Decided: d, Blocker: w.blocker, Result: admin.PromoteResult{
		Allowed: d.Allowed, Epoch: d.Epoch, From: d.Target, Source: d.Source, LostFrom: d.Loss.From, LostTo: d.Loss.To,
		LossSummary: d.Loss.String(), Missing: d.Missing, Reasons: d.Reasons, Refusals: refusal.List(d.Refusals...),
	}}
}

func (w *world) listing(from wal.Position) *Archive {
	a := &Archive{From: from, End: at(max(from.LSN, w.archived)), Newest: at(max(from.LSN, w.archived, w.newest))}
	if w.onlyContinuesSource && from == at(w.ends["b"]) {
		a.End = from
	}
	return a
}

// plan collects facts as a group does, and returns the complete plan and what it has needed.
func (w *world) plan(t *testing.T) (Plan, []Need) {
	f := w.Facts
	if f.Target != nil {
		f.Archive = w.listing(at(w.ends["b"]))
	}
	var needs []Need
	for {
		p := Make(f)
		if p.Needs == Nothing {
			return p, needs
		}
		if slices.Contains(needs, p.Needs) || p.Result.Steps != nil {
			t.Fatalf("after the facts %v, an incomplete plan is %+v", needs, p)
		}
		needs = append(needs, p.Needs)
		switch p.Needs {
		case NeedSyncChange:
			f.SyncChange = &admin.PromoteResult{Allowed: true}
		case NeedSurvey:
			f.Survey = w.survey(p.Options)
		case NeedSecondSurvey:
			if w.grown {
				w.ends["b"] = w.archived
			}
			f.SecondSurvey = w.survey(p.Options)
		case NeedArchive:
			f.Archive = w.listing(at(w.ends["b"]))
		case NeedSourceArchive:
			f.SourceArchive = w.listing(p.Result.From)
		case NeedLiveVoter:
			f.LiveVoter = &w.liveVoter
		default:
			f.WithoutActive = new("")
		}
	}
}

type change func(*world)

func dryRun(w *world)     { w.Request.Plan = true }
func consent(w *world)    { w.Request.AllowDataLoss = true }
func sync0(w *world)      { w.Request.Sync = new(0) }
func acceptCut(w *world)  { w.Request.AcceptCut = true }
func active(w *world)     { w.Node.Active = true }
func held(w *world)       { w.Node.Held = true }
func hook(w *world)       { w.Node.HasHook = true }
func tokenFiles(w *world) { w.Node.SharedToken = false }
func abandons(w *world)   { w.Node.AbandonsVoters = true }
func alone(w *world)      { w.down = []string{"a", "c"} }
func noLease(w *world)    { w.LeaseLoss = &QuorumLoss{Text: "quorum lost", Missing: []string{"a", "c"}} }
func shipping(w *world)   { w.Shipping = &Shipping{Cluster: "shop", End: at(10)} }

func noQuorum(w *world) {
	alone(w)
	w.TokenLoss = &QuorumLoss{Text: "quorum lost", Missing: w.down}
}

func archive(end, newest wal.LSN) change {
	return func(w *world) { w.Node.HasArchive, w.archived, w.newest = true, end, newest }
}

func target(lsn wal.LSN) change {
	return func(w *world) {
		w.Target = &Target{Cut: failover.Cut{At: at(min(lsn, 10)), LSN: min(lsn, 10)}}
		w.Target.At, w.Target.LSN = at(lsn), lsn
	}
}

func newWorld(changes []change) *world {
	w := &world{down: []string{"a"}, ends: map[string]wal.LSN{"a": 10, "b": 10, "c": 10}}
	w.Node = Node{Name: "b", Epoch: 1, SharedToken: true}
	for _, c := range changes {
		c(w)
	}
	return w
}

func TestMake(t *testing.T) {
	const loss, cut = admin.ConsentDataLoss, admin.ConsentCut
	type with = []change
	survey, compared := []Need{NeedSurvey}, []Need{NeedSurvey, NeedArchive, NeedSecondSurvey}
	cAhead := func(w *world) { w.ends["c"] = 12 }
	for _, x := range []struct {
		name    string
		world   with
		needs   []Need
		outcome string // the actions of the steps, or "refused:" and the reasons
		consent string
		loss    string // of an allowed plan, unless that is "none"
	}{
		{"no preparation needs no survey", nil, nil, "start-epoch", "", ""},
		{"a dry run", with{dryRun}, survey, "start-epoch", "", ""},
		{"a dry run beside the active", with{dryRun, func(w *world) { w.Node.Holder = "a" }},
			[]Need{NeedSurvey, NeedWithoutActive}, "start-epoch", "", ""},
		{"a dry run finds a blocker", with{dryRun, func(w *world) { w.blocker = new(refusal.New(failover.ReasonUnfit, "no hook", "")) }},
			survey, "refused: unfit", "", ""},
		{"a hook", with{hook}, survey, "run-hook start-epoch", "", ""},
		{"a refusal precedes the hook", with{hook, alone, sync0}, survey, "refused: unproven", loss, ""},
		{"consent would not be enough", with{hook, alone}, survey, "refused: too-few-standbys unproven", "", ""},
		{"forced", with{dryRun, alone, sync0, consent}, []Need{NeedSurvey, NeedArchive}, "start-epoch", loss, "unknown beyond LSN 10"},
		{"consent is not required", with{dryRun, consent}, []Need{NeedSurvey, NeedArchive}, "start-epoch", "", ""},

		{"the active runs no hook", with{active, hook}, nil, "start-epoch", "", ""},
		{"the active changes k", with{active, hook, sync0}, nil, "set-sync", "", ""},
		{"a dry run of that", with{active, sync0, dryRun}, []Need{NeedSyncChange}, "set-sync", "", ""},
		{"the active has no lease", with{active, sync0, noLease}, nil, "refused: no-quorum", loss, ""},
		{"the active goes on without a lease", with{active, sync0, noLease, consent}, nil, "pause-failover set-sync", loss, ""},
		{"a new cluster needs no lease", with{noLease, func(w *world) { w.Request.Bootstrap = true }},
			survey, "pause-failover start-epoch", "", ""},
		{"former voters", with{abandons}, survey, "refused: former-voters", loss, ""},
		{"former voters are given up", with{abandons, active, sync0, consent}, survey, "start-epoch drop-former-voters", loss, ""},

		{"no quorum", with{noQuorum, sync0}, survey, "refused: no-quorum", loss, ""},
		{"no quorum, and held", with{noQuorum, sync0, held}, survey, "refused: no-quorum held", loss, ""},
		{"quorum recovery", with{noQuorum, sync0, consent, active, hook}, []Need{NeedSurvey, NeedLiveVoter},
			"run-hook reinitialize-token start-epoch", loss, "unknown beyond LSN 10"},
		{"a missing voter lives", with{noQuorum, sync0, consent, func(w *world) { w.liveVoter = "c" }},
			[]Need{NeedSurvey, NeedLiveVoter}, "refused: voter-reachable", loss, ""},

		{"a shared token needs no archive", with{archive(15, 0), dryRun}, survey, "start-epoch", "", ""},
		{"token files, and the archive agrees", with{tokenFiles, archive(10, 0)}, []Need{NeedSurvey, NeedArchive}, "start-epoch", "", ""},
		{"the archive is ahead", with{tokenFiles, archive(15, 0)}, compared, "refused: archive-ahead", loss, ""},
		{"it is ahead after a gap", with{tokenFiles, archive(10, 20)}, compared, "refused: archive-ahead", loss, ""},
		{"the log has grown meanwhile", with{tokenFiles, archive(15, 0), func(w *world) { w.grown = true }},
			compared, "start-epoch", "", ""},
		{"archived records are taken", with{archive(15, 20), consent}, compared,
			"take-archive start-epoch", loss, "LSN 16 to 20, unknown beyond"},
		{"the hook may complete the archive", with{archive(10, 0), alone, sync0, consent, hook}, []Need{NeedSurvey, NeedArchive},
			"run-hook take-archive start-epoch", loss, "unknown beyond LSN 10"},
		{"the archive continues another log", with{archive(15, 0), consent, cAhead, func(w *world) { w.onlyContinuesSource = true }},
			[]Need{NeedSurvey, NeedArchive, NeedSourceArchive, NeedSecondSurvey}, "refused: archive-ahead", "", ""},

		{"log shipping", with{shipping}, nil, "refused: log-shipping", loss, ""},
		{"log shipping, and held", with{shipping, held, consent}, nil, "refused: held", "", ""},
		{"a dry run of log shipping", with{shipping, archive(15, 0), dryRun}, []Need{NeedArchive},
			"take-archive end-shipping start-epoch", loss, "any writes that shop acknowledged after LSN 15"},

		{"an unconfirmed rollback", with{target(7)}, survey, "refused: unconfirmed", cut, ""},
		{"a rollback", with{target(7), held, acceptCut}, survey, "hold start-epoch release-hold", cut, "LSN 8 to 10"},
		{"a rollback into the archive", with{target(12), archive(15, 0), acceptCut}, survey,
			"hold take-archive start-epoch release-hold", cut, "LSN 13 to 15"},
		{"another node may have older records", with{target(10), acceptCut, cAhead, func(w *world) { w.Target.TimeNotReached = true }},
			survey, "refused: target-not-reached", "", ""},
	} {
		t.Run(x.name, func(t *testing.T) {
			p, needs := newWorld(x.world).plan(t)
			r := p.Result
			var outcome []string
			for _, s := range r.Steps {
				outcome = append(outcome, s.Action)
			}
			if p.Err != nil {
				outcome = append(outcome, "refused:")
			}
			for _, why := range r.Refusals {
				outcome = append(outcome, why.Reason)
			}
			if strings.Join(outcome, " ") != x.outcome || !slices.Equal(needs, x.needs) || strings.Join(r.Consent, " ") != x.consent {
				t.Fatalf("outcome %q with consent %q after the facts %v; want %q, %q, %v",
					outcome, r.Consent, needs, x.outcome, x.consent, x.needs)
			}
			if p.Err == nil {
				if got := strings.TrimSuffix(r.LossSummary, "none"); got != x.loss {
					t.Errorf("loss %q, want %q", got, x.loss)
				}
				return
			}
			if admin.CodeOf(p.Err) != admin.CodeRefused && !errors.Is(p.Err, failover.ErrRefused) {
				t.Errorf("the error %v is no refusal", p.Err)
			}
			if r.Allowed || len(r.Reasons) != len(r.Refusals) || len(admin.Remedies(r.Refusals)) == 0 {
				t.Errorf("a refusal has the result %+v", r)
			}
			forced, _ := newWorld(append(x.world, consent)).plan(t)
			if admin.AllOverridable(r.Refusals) != (forced.Err == nil) {
				t.Errorf("the refusals are %+v, but with consent the error is %v", r.Refusals, forced.Err)
			}
		})
	}
}

// Without a quorum, the remedy names the command that forces the promotion only if that would work.
func TestLostQuorumSuggestsWorkingCommand(t *testing.T) {
	for _, w := range [][]change{{noQuorum}, {noQuorum, held}, {noQuorum, archive(10, 0), target(7), acceptCut}} {
		p, _ := newWorld(w).plan(t)
		forced, _ := newWorld(append(w, sync0, consent)).plan(t)
		suggested := strings.Contains(p.Err.Error(), "--sync 0 --allow-data-loss")
		if suggested != (forced.Err == nil) || admin.AllOverridable(p.Result.Refusals) {
			t.Errorf("the refusal is %q, and the error of that command %v", p.Err, forced.Err)
		}
	}
}

// R41: a rollback does without a synchronous standby only if the policy or the request says so.
func TestRollbackKeepsSyncK(t *testing.T) {
	mayShrink := func(w *world) { w.Node.MayShrink = true }
	for i, more := range [][]change{{}, {mayShrink}, {sync0}} {
		p, _ := newWorld(append(more, archive(10, 0), target(7), dryRun)).plan(t)
		if lowered := p.Options.K != nil && *p.Options.K == 0; p.Err != nil || lowered != (len(more) > 0) {
			t.Errorf("case %d: k is lowered: %t; error: %v", i, lowered, p.Err)
		}
	}
}

// R26: the new epoch is above one that only the archive shows, and needs consent.
func TestArchivedEpochNeedsConsent(t *testing.T) {
	f := newWorld([]change{target(7)}).Facts
	f.Archive = &Archive{From: at(10), End: at(10), Newest: wal.Position{Epoch: 4, LSN: 9}}
	if p := Make(f); !p.Options.Unproven || p.Options.Above != 4 || p.UnknownEnd != f.Archive.Newest {
		t.Errorf("plan %+v", p)
	}
}
