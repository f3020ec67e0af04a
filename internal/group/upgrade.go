package group

import (
	"context"
	"fmt"
	"time"

	"repld/internal/group/conversion"
	"repld/internal/kv"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
)

// FinalizeUpgrade serves [admin.FinalizeUpgrade].
func (a API) FinalizeUpgrade(ctx context.Context, req admin.FinalizeRequest, _ func(admin.Event)) (admin.FinalizeResult, error) {
	return a.RaiseStateVersion(ctx, kv.LatestVersion, req.Plan)
}

// RaiseStateVersion raises the state to at least the given version. The node must be the active.
func (g *Group) RaiseStateVersion(ctx context.Context, version int, plan bool) (admin.FinalizeResult, error) {
	already := false
	err := g.Seq.WriteRecord(ctx, time.Now(), func(t *kv.Txn) error {
		if already = t.FormatVersion() >= version; !already {
			if err := g.format.checkVersion(version); err != nil {
				return finalizeRefused(version, err)
			}
		}
		if plan {
			return nil
		}
		g.format.require(version)
		return t.RaiseFormatTo(version)
	})
	if err != nil {
		return admin.FinalizeResult{}, err
	}
	return admin.FinalizeResult{Version: version, Already: already, Plan: plan, Converting: g.converter.Status()}, nil
}

func finalizeRefused(version int, why error) error {
	return &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf("nothing was changed, because every data node must be able to read state version %d: %v", version, why)}
}

// formatStatus returns the state version and its pending conversions, or nil on a standby.
func (g *Group) formatStatus() *admin.FormatStatus {
	if !g.Active() {
		return nil
	}
	st, err := g.State.Acquire()
	if err != nil {
		return nil
	}
	version := st.FormatVersion()
	g.State.Release()
	if version < layout.PositionVersion3 {
		version = max(version, g.format.initialVersion())
	}
	return &admin.FormatStatus{Version: version, Latest: kv.LatestVersion, Converting: g.converter.Status()}
}

func (g *Group) newConverter() *conversion.Driver {
	return conversion.New(conversion.Options{Seq: g.Seq, State: g.State, Active: g.Active})
}
