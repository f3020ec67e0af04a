package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/replicate"
	"repld/wal"
)

// API is the admin.Handler of a node.
type API struct{ *Group }

// API returns the admin API of this group.
func (g *Group) API() API { return API{g} }

var (
	_ admin.Handler             = API{}
	_ admin.RecoveryHandler     = API{}
	_ admin.ReceiptDrillHandler = API{}
	_ admin.Auditor             = API{}
)

// Status implements admin.Handler.
func (a API) Status(ctx context.Context, local bool) (admin.ClusterStatus, error) {
	return a.ClusterStatus(ctx, local), nil
}

// Demote implements admin.Handler.
func (a API) Demote(ctx context.Context, req admin.DemoteRequest, emit func(admin.Event)) error {
	if other := a.remoteTarget(&req.Node); other != "" {
		_, err := a.forward(ctx, other, admin.PathDemote, req, emit)
		return err
	}
	if a.Runner.Role() == failover.RoleStandby {
		e := &admin.Error{Code: admin.CodeNoActive, Message: fmt.Sprintf("node %s is not active, nothing was changed", a.o.Name)}
		if active := a.RemoteEpochHolder(); active != "" {
			e.Code, e.Message = admin.CodeRefused, fmt.Sprintf("%s; epoch %d is held by %s", e.Message, a.Fence.Epoch(), active)
		}
		return e
	}
	return toAdminError(a.Runner.Demote(ctx, req.Reason))
}

// Switchover implements admin.Handler. A standby forwards the request to the active.
func (a API) Switchover(ctx context.Context, req admin.SwitchoverRequest, emit func(admin.Event)) (admin.PromoteResult, error) {
	if req.Cancel && a.RemoteEpochHolder() == "" {
		return a.Schedule.Cancel()
	}
	if !a.Active() {
		active := a.RemoteEpochHolder()
		if active == "" {
			return admin.PromoteResult{}, &admin.Error{Code: admin.CodeNoActive, Message: "cannot switch over: there is no active node; use replctl promote"}
		}
		before := a.Fence.Epoch()
		end, err := a.forward(ctx, active, admin.PathSwitchover, req, emit)
		if answerLost(err) && !req.Plan && !req.Cancel && req.At.IsZero() {
			return a.askForOutcome(ctx, admin.PromoteResult{Node: req.To, Previous: before, LossSummary: "see replctl history"}, err)
		}
		return admin.ValueOrZero(end.Promote), err
	}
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

// Verify implements admin.Handler.
func (a API) Verify(ctx context.Context, req admin.VerifyRequest, emit func(admin.Event)) (admin.VerifyResult, error) {
	return a.verifier.Verify(ctx, req, emit)
}

// DivergedSuffixes implements admin.Handler.
func (a API) DivergedSuffixes(context.Context) ([]admin.DivergedSuffix, error) {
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

// LogFrames implements admin.Handler.
func (a API) LogFrames(_ context.Context, from, to wal.LSN) ([]admin.LogFrame, error) {
	return a.Group.History.DescribeFrames(from, to)
}

// Ready implements admin.Handler.
func (a API) Ready(context.Context) error { return a.Group.Ready() }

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

// remoteTarget returns the node that a request names, or "" if it names this node or none. It
// clears the name of a remote node, so that the request runs locally once it is forwarded.
func (a API) remoteTarget(named *string) (node string) {
	if *named != a.o.Name {
		node, *named = *named, ""
	}
	return node
}

// forward sends a request to another node's admin API and relays its events to emit.
func (a API) forward(ctx context.Context, peer, path string, req any, emit func(admin.Event)) (admin.Event, error) {
	return a.Peers.Forward(ctx, peer, path, req, emit)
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

var _ admin.Journal = API{}

// Events implements admin.Journal.
func (a API) Events(seq uint64, limit int) ([]events.Event, <-chan struct{}) {
	return a.events.Since(seq, limit)
}

// History implements admin.Journal.
func (a API) History(ctx context.Context, local bool) ([]admin.Epoch, error) {
	return a.Group.History.Epochs(ctx, local)
}

// Receipt implements admin.ReceiptDrillHandler.
func (a API) Receipt(ctx context.Context, req admin.ReceiptRequest, _ func(admin.Event)) (admin.ReceiptResult, error) {
	return a.Group.History.CheckReceipt(ctx, req)
}

// Salvage implements admin.Handler. A standby forwards the request to the active.
func (a API) Salvage(ctx context.Context, req admin.SalvageRequest, emit func(admin.Event)) (admin.SalvageResult, error) {
	if a.Active() {
		return a.Group.History.Salvage(ctx, req, emit)
	}
	active := a.RemoteEpochHolder()
	if active == "" {
		return admin.SalvageResult{}, &admin.Error{Code: admin.CodeNoActive, Message: "cannot salvage: there is no active node; see replctl status"}
	}
	req.Node = cmp.Or(req.Node, a.o.Name)
	end, err := a.forward(ctx, active, admin.PathSalvage, req, emit)
	return admin.ValueOrZero(end.Salvage), err
}

// Backup implements admin.Handler.
func (a API) Backup(ctx context.Context, req admin.BackupRequest, emit func(admin.Event)) (admin.BackupResult, error) {
	if other := a.remoteTarget(&req.Node); other != "" {
		end, err := a.forward(ctx, other, admin.PathBackup, req, emit)
		return admin.ValueOrZero(end.Backup), err
	}
	if !a.o.Archive.Enabled() {
		return admin.BackupResult{}, admin.UsageErrorf("node %s has no archive: set archive.url in its configuration", a.o.Name)
	}
	return a.Archiver.Backup(ctx, req, emit)
}

// Reseed implements admin.RecoveryHandler.
func (a API) Reseed(ctx context.Context, req admin.ReseedRequest, emit func(admin.Event)) (admin.ReseedResult, error) {
	if other := a.remoteTarget(&req.Node); other != "" {
		end, err := a.forward(ctx, other, admin.PathReseed, req, emit)
		return admin.ValueOrZero(end.Reseed), err
	}
	if a.ship != nil {
		return admin.ReseedResult{Node: a.o.Name}, &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf("nothing was changed: node %s is a log-shipping standby; to reseed it, stop it and empty its data directory", a.o.Name)}
	}
	return a.seeder.Reseed(ctx, req, emit)
}

// Audit implements admin.Auditor. It records each mutating request in the process log and the event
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
