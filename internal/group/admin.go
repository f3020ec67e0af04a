package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"

	"repld/failover"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/replicate"
	"repld/wal"
)

// API has the handlers of a data node's admin operations.
type API struct{ *Group }

// API returns the admin API of this group.
func (g *Group) API() *admin.Server { return g.admin }

func (g *Group) newAdminServer() *admin.Server {
	a := API{g}
	s := admin.NewServer(admin.Options{
		Node: g.o.Name, Active: g.Active, RemoteHolder: g.RemoteEpochHolder, Peers: g.Peers, Audit: a.Audit, Logger: g.o.Logger,
	})
	admin.Promote.Handle(s, a.Promote)
	admin.Promote.Intercept(s, a.aroundPromote)
	admin.Demote.Handle(s, a.Demote)
	admin.Switchover.Handle(s, a.Switchover)
	admin.Switchover.Intercept(s, a.aroundSwitchover)
	admin.PauseFailover.Handle(s, a.Pause)
	admin.ChangeFailback.Handle(s, a.Failback)
	admin.AddNode.Handle(s, a.AddNode)
	admin.AddNode.Intercept(s, a.aroundAddNode)
	admin.RemoveNode.Handle(s, g.membership.RemoveNode)
	admin.SetAddress.Handle(s, g.membership.SetAddress)
	admin.FinalizeUpgrade.Handle(s, a.FinalizeUpgrade)
	admin.FinalizeUpgrade.Intercept(s, a.aroundFinalize)
	admin.Verify.Handle(s, g.verifier.Verify)
	admin.CheckReceipt.Handle(s, a.Receipt)
	admin.Drill.Handle(s, a.Drill)
	admin.HoldReplay.Handle(s, a.Hold)
	admin.Salvage.Handle(s, g.History.Salvage)
	admin.Salvage.Intercept(s, a.aroundSalvage)
	admin.Backup.Handle(s, a.Backup)
	admin.Checkpoints.Handle(s, a.Checkpoints)
	admin.Reseed.Handle(s, a.Reseed)
	admin.Usage.Handle(s, a.Usage)
	admin.Usage.Intercept(s, aroundUsage)
	admin.Compact.Handle(s, a.Compact)

	admin.Status.Handle(s, func(ctx context.Context, of admin.Scope) (admin.ClusterStatus, error) {
		return g.ClusterStatus(ctx, of.Local), nil
	})
	admin.HandleReady(s, g.Ready)
	admin.HandleEvents(s, g.events.Since)
	admin.Checkups.Handle(s, a.Checkups)
	admin.EpochHistory.Handle(s, func(ctx context.Context, of admin.Scope) ([]admin.Epoch, error) {
		return g.History.Epochs(ctx, of.Local)
	})
	admin.DivergedSuffixes.Handle(s, a.DivergedSuffixes)
	admin.LogFrames.Handle(s, func(_ context.Context, r admin.LogRange) ([]admin.LogFrame, error) {
		return g.History.DescribeFrames(r.From, r.To)
	})
	return s
}

type (
	promoteFunc    = admin.Func[admin.PromoteRequest, admin.PromoteResult]
	switchoverFunc = admin.Func[admin.SwitchoverRequest, admin.PromoteResult]
	addNodeFunc    = admin.Func[admin.AddNodeRequest, admin.AddNodeResult]
	finalizeFunc   = admin.Func[admin.FinalizeRequest, admin.FinalizeResult]
	salvageFunc    = admin.Func[admin.SalvageRequest, admin.SalvageResult]
	usageFunc      = admin.Func[admin.UsageRequest, admin.UsageResult]
)

// aroundPromote finds out the outcome of a forwarded promotion whose answer is lost (R13).
func (a API) aroundPromote(next promoteFunc) promoteFunc {
	return func(ctx context.Context, req admin.PromoteRequest, emit func(admin.Event)) (admin.PromoteResult, error) {
		before := a.Fence.Epoch()
		r, err := next(ctx, req, emit)
		if answerLost(err) && !req.Plan {
			r = admin.PromoteResult{Node: req.Node, Previous: before, LossSummary: "see replctl history"}
			return a.askForOutcome(ctx, r, err)
		}
		return r, err
	}
}

// aroundSwitchover does the same for a switchover. It also cancels a scheduled one, which needs no
// active if this node holds the epoch.
func (a API) aroundSwitchover(next switchoverFunc) switchoverFunc {
	return func(ctx context.Context, req admin.SwitchoverRequest, emit func(admin.Event)) (admin.PromoteResult, error) {
		if req.Cancel && a.RemoteEpochHolder() == "" {
			return a.Schedule.Cancel()
		}
		before := a.Fence.Epoch()
		r, err := next(ctx, req, emit)
		if answerLost(err) && !req.Plan && !req.Cancel && req.At.IsZero() {
			r = admin.PromoteResult{Node: req.To, Previous: before, LossSummary: "see replctl history"}
			return a.askForOutcome(ctx, r, err)
		}
		return r, err
	}
}

// aroundAddNode records that an operator has added a data node, also on a standby that forwards.
func (a API) aroundAddNode(next addNodeFunc) addNodeFunc {
	return func(ctx context.Context, req admin.AddNodeRequest, emit func(admin.Event)) (admin.AddNodeResult, error) {
		if !req.Plan && !req.Witness {
			if err := a.Members.ConfirmDataRole(req.Node); err != nil {
				return admin.AddNodeResult{}, err
			}
		}
		return next(ctx, req, emit)
	}
}

// aroundFinalize refuses on behalf of an active that is too old to know the latest state version.
func (a API) aroundFinalize(next finalizeFunc) finalizeFunc {
	return func(ctx context.Context, req admin.FinalizeRequest, emit func(admin.Event)) (admin.FinalizeResult, error) {
		active := a.RemoteEpochHolder()
		if active != "" && !a.Peers.Mesh.Speaks(active, protocolFor(kv.LatestVersion)) {
			if err := a.format.checkVersion(kv.LatestVersion); err != nil {
				return admin.FinalizeResult{}, finalizeRefused(kv.LatestVersion, err)
			}
		}
		return next(ctx, req, emit)
	}
}

// aroundSalvage tells the active which node has the records: by default, the one that forwards.
func (a API) aroundSalvage(next salvageFunc) salvageFunc {
	return func(ctx context.Context, req admin.SalvageRequest, emit func(admin.Event)) (admin.SalvageResult, error) {
		if !a.Active() {
			req.Node = cmp.Or(req.Node, a.o.Name)
		}
		return next(ctx, req, emit)
	}
}

// aroundUsage validates the request on the node that receives it.
func aroundUsage(next usageFunc) usageFunc {
	return func(ctx context.Context, req admin.UsageRequest, emit func(admin.Event)) (admin.UsageResult, error) {
		if err := req.Normalize(); err != nil {
			return admin.UsageResult{}, err
		}
		return next(ctx, req, emit)
	}
}

// Demote serves [admin.Demote].
func (a API) Demote(ctx context.Context, req admin.DemoteRequest, _ func(admin.Event)) (none admin.None, _ error) {
	if a.Runner.Role() == failover.RoleStandby {
		e := &admin.Error{Code: admin.CodeNoActive, Message: fmt.Sprintf("node %s is not active, nothing was changed", a.o.Name)}
		if active := a.RemoteEpochHolder(); active != "" {
			e.Code, e.Message = admin.CodeRefused, fmt.Sprintf("%s; epoch %d is held by %s", e.Message, a.Fence.Epoch(), active)
		}
		return none, e
	}
	return none, toAdminError(a.Runner.Demote(ctx, req.Reason))
}

// Switchover serves [admin.Switchover].
func (a API) Switchover(ctx context.Context, req admin.SwitchoverRequest, emit func(admin.Event)) (admin.PromoteResult, error) {
	if req.Plan {
		return a.Handover.Plan(req.To)
	}
	if !req.At.IsZero() {
		return a.Schedule.Set(req)
	}
	a.endDrain(ctx, req.To)
	r, err := a.Handover.Run(ctx, req.To, req.Reason, emit)
	if errors.As(err, new(*failover.HandOverError)) { // writes are no longer paused
		r, err = a.askForOutcome(ctx, r, err)
	}
	if err == nil && r.Already {
		err = a.confirmActive(ctx)
	}
	return r, toAdminError(err)
}

// DivergedSuffixes serves [admin.DivergedSuffixes].
func (a API) DivergedSuffixes(context.Context, admin.None) ([]admin.DivergedSuffix, error) {
	saved, err := wal.ListDiverged(a.o.FS, a.Path("diverged"))
	if err != nil {
		return nil, err
	}
	var all []admin.DivergedSuffix
	for _, d := range saved {
		all = append(all, admin.DivergedSuffix{
			Node: a.o.Name, Name: a.o.FS.PathBase(d.Path), Path: d.Path, From: d.From, To: d.To, Records: d.Records, Bytes: d.Bytes,
			Reason: d.Reason, Time: d.Time,
		})
	}
	return all, nil
}

// Ready returns nil if this node is the active, or a streaming standby that is a data voter, so
// that another node can be stopped. Otherwise it returns the reason.
func (g *Group) Ready() error {
	r := g.Receiver.Status()
	switch {
	case g.Active():
		return nil
	case !r.Running:
		return fmt.Errorf("node %s is %s and is not replicating from any node", g.o.Name, g.Runner.Role())
	case r.State != replicate.StateStream || !g.Fence.State().Voter:
		return fmt.Errorf("node %s is still catching up and is not an in-sync standby yet", g.o.Name)
	}
	return nil
}

// toAdminError converts an error of the role state machine to an admin.Error, whose code replctl
// maps to an exit code.
func toAdminError(err error) error {
	var already *admin.Error
	switch {
	case err == nil, errors.As(err, &already):
		return err
	case errors.Is(err, failover.ErrRefused):
		return &admin.Error{Code: admin.CodeRefused, Message: err.Error()}
	case errors.Is(err, failover.ErrNotActive):
		return &admin.Error{Code: admin.CodeNoActive, Message: err.Error()}
	}
	return &admin.Error{Code: admin.CodeFailed, Message: err.Error()}
}

// Receipt serves [admin.CheckReceipt].
func (a API) Receipt(ctx context.Context, req admin.ReceiptRequest, _ func(admin.Event)) (admin.ReceiptResult, error) {
	return a.Group.History.CheckReceipt(ctx, req)
}

// Backup serves [admin.Backup].
func (a API) Backup(ctx context.Context, req admin.BackupRequest, emit func(admin.Event)) (admin.BackupResult, error) {
	if !a.o.Archive.Enabled() {
		return admin.BackupResult{}, admin.UsageErrorf("node %s has no archive: set archive.url in its configuration", a.o.Name)
	}
	return a.Archiver.Backup(ctx, req, emit)
}

// Reseed serves [admin.Reseed].
func (a API) Reseed(ctx context.Context, req admin.ReseedRequest, emit func(admin.Event)) (admin.ReseedResult, error) {
	if a.ship != nil {
		return admin.ReseedResult{Node: a.o.Name}, &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf("nothing was changed: node %s is a log-shipping standby; to reseed it, stop it and empty its data directory", a.o.Name)}
	}
	return a.seeder.Reseed(ctx, req, emit)
}

// Audit is [admin.Options.Audit]. It records each mutating request in the process log and the event
// journal, with the caller and the epochs before and after.
func (a API) Audit(who admin.Caller, verb, request string) func(error) {
	before := a.Fence.Epoch()
	return func(err error) {
		attrs := []slog.Attr{
			slog.String("verb", verb), slog.String("who", who.String()), slog.Uint64("old_epoch", uint64(before)),
			slog.Uint64("new_epoch", uint64(a.Fence.Epoch())), slog.String("request", request), slog.Bool("ok", err == nil),
		}
		if who.Known {
			attrs = append(attrs, slog.Int("uid", who.UID), slog.Int("pid", who.PID))
		}
		if err != nil {
			attrs = append(attrs, slog.Any("error", err))
		}
		a.events.Record(events.Audit, "admin request", attrs...)
		args := make([]any, 0, len(attrs))
		for _, x := range attrs {
			args = append(args, x)
		}
		a.logger.Info("audit", args...)
	}
}
