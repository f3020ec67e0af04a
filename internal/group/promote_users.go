package group

import (
	"context"
	"fmt"
	"maps"

	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/wal"
)

// noteUserRollback adds to the plan of a point-in-time promotion how it changes the replicated
// users. It reads every record after the applied ones, so the promotion itself omits it.
func (p *promotion) noteUserRollback(ctx context.Context) {
	var err error
	switch p.target.Users, err = p.compareUsers(ctx); {
	case err != nil:
		p.notes = append(p.notes, fmt.Sprintf("replicated users go back to the target too; check them with replctl user list "+
			"afterwards, because the changes could not be read: %v", err))
	case p.target.Users != nil:
		p.notes = append(p.notes, p.target.Users.String()+
			". To keep the current users, run replctl user export FILE before, and replctl user import FILE --prune afterwards")
	}
}

// compareUsers compares the users at the target with those after the last record that the log or
// the archive has.
func (p *promotion) compareUsers(ctx context.Context) (*admin.UserRollback, error) {
	latest, applied, err := p.appliedUsers()
	if err != nil {
		return nil, err
	}
	var atTarget map[string]string
	apply := func(f *wal.Frame) error {
		return f.Each(func(r wal.Record) error {
			if r.LSN > p.target.LSN && atTarget == nil {
				atTarget = maps.Clone(latest)
			}
			return layout.ApplyToUsers(r, latest)
		})
	}
	end := p.archived.From.LSN
	err = p.history.WalkFrames(ctx, applied, func(f *wal.Frame) error {
		end = max(end, f.Last())
		return apply(f)
	})
	if err == nil && p.archived.End.LSN > end {
		err = p.archived.Walk(ctx, func(f *wal.Frame) error {
			if f.Last() <= end {
				return nil
			}
			return apply(f)
		})
	}
	if err != nil || atTarget == nil {
		return nil, err
	}
	return admin.CompareUsers(atTarget, latest), nil
}

// appliedUsers returns the users of this node's state, and the LSN at which it had them.
func (p *promotion) appliedUsers() (users map[string]string, at wal.LSN, err error) {
	st, err := p.state.Acquire()
	if err != nil {
		return nil, 0, err
	}
	defer p.state.Release()
	at = st.Applied().LSN // read first: applying a record to the users again changes nothing
	users, err = st.Users()
	return users, at, err
}
