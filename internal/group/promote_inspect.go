package group

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"repld/internal/group/refusal"
	"repld/internal/group/store"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/wal"
)

// inspectRollback reads every record after the applied ones. It notes how a point-in-time promotion
// changes the replicated users, and refuses a target at which the group did not serve (R24).
func (p *promotion) inspectRollback(ctx context.Context) error {
	settings := &laterSettings{state: p.state, changed: map[string]*string{}}
	users, err := p.readRollback(ctx, settings)
	switch {
	case !p.req.Plan:
	case err != nil:
		p.notes = append(p.notes, fmt.Sprintf("the later changes of replicated users could not be read: %v", err))
	case users != nil && p.req.FormerUsers:
		p.target.Users = users
		p.notes = append(p.notes, users.String())
	case users != nil:
		names := slices.Sorted(slices.Values(slices.Concat(users.Revived, users.Reverted, users.Lost)))
		p.notes = append(p.notes, "the later changes of these users stay in force: "+strings.Join(names, ", "))
	}
	const fact = "the recovery target is inside an import or the copy of a reshard, so its keys are incomplete"
	switch partial, _ := p.importer.HasPartialImport(settings); { // the plan checks the state
	case partial && p.req.AllowDataLoss:
		p.notes = append(p.notes, fact)
	case partial:
		return refusal.Error(refusal.New(refusal.ReasonPartialImport, fact,
			"choose another target, or give up those keys with --allow-data-loss"))
	}
	return nil
}

// readRollback advances settings to the target. It compares the users at the target with those
// after the last record that the log or the archive has.
func (p *promotion) readRollback(ctx context.Context, settings *laterSettings) (*admin.UserRollback, error) {
	st, err := p.state.Acquire()
	if err != nil {
		return nil, err
	}
	applied, err := st.UserRows() // applying a record to them again changes nothing
	p.state.Release()
	if err != nil {
		return nil, err
	}
	toTarget, later := layout.UserChanges{}, layout.UserChanges{}
	err = p.frames(ctx)(p.target.Applied, func(f *wal.Frame) error {
		return f.Each(func(r wal.Record) error {
			if r.LSN > p.target.LSN {
				return later.Add(r)
			}
			return cmp.Or(layout.ApplyToSettings(r, settings.changed), toTarget.Add(r))
		})
	})
	if err != nil {
		return nil, err
	}
	maps.Copy(applied, toTarget)
	atTarget, latest := layout.UserChanges{}.ApplyTo(applied), later.ApplyTo(applied)
	overridden := layout.ParseOverrides(applied[layout.OverridesUser])
	for name, fromFile := range layout.ParseOverrides(later[layout.OverridesUser]) {
		if _, known := overridden[name]; fromFile && !known && atTarget[name] == "" {
			atTarget[name] = "its line in the ACL file"
		}
	}
	return admin.CompareUsers(atTarget, latest), nil
}

// laterSettings are the replicated settings of a state after records that it has not applied.
type laterSettings struct {
	state   *store.State
	changed map[string]*string // nil for a deleted one
}

// Setting implements [kv.Settings].
func (s *laterSettings) Setting(name string) (value string, ok bool, _ error) {
	if value, changed := s.changed[name]; changed {
		return admin.ValueOrZero(value), value != nil, nil
	}
	st, err := s.state.Acquire()
	if err != nil {
		return "", false, err
	}
	defer s.state.Release()
	view := st.View(time.Time{})
	defer view.Close()
	return view.Setting(name)
}
