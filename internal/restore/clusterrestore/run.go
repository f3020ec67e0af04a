package clusterrestore

import (
	"cmp"
	"context"
	"fmt"

	"repld/internal/archive"
	"repld/internal/kv"
	"repld/internal/migrate"
	"repld/internal/restore/builder"
	"repld/internal/restore/inplace"
)

// Options describe the part of one machine.
type Options struct {
	// Copy has the names of the cluster and the node, the recovery target, Force, and Progress,
	// which is required.
	Copy   builder.Options
	Groups []Group
	// Members has the peer address of each configured machine by name, and Former that of each
	// machine on which the cluster has run before.
	Members, Former map[string]string
	// Joined is set if the configurations of the other machines do not list this one.
	Joined bool
	// GiveUp names the machines whose data the operator gives up.
	GiveUp []string
	// PlanOnly stops after the checks.
	PlanOnly bool
}

// Group is what the configuration says about a group.
type Group struct {
	Name, Dir string
	// RestoredBy is the node that builds the copy. It is "" if this node has joined later, and
	// therefore knows only that it is another one.
	RestoredBy string
	// Source is the archive to restore, and Own the one that the group writes. A witness has
	// neither.
	Source, Own archive.Options
	Sharded     bool
	// Shard describes the restore of a shard, if this node builds its copy.
	Shard inplace.Options

	ACLFile         string // "" for none
	ReplicatedUsers bool
}

// Result describes what a machine has done.
type Result struct {
	Groups []builder.Result `json:"groups"`           // that it has restored
	Others []OtherGroup     `json:"others,omitempty"` // that another machine restores
	// GivenUp counts the writes on this machine that no archive has, by group.
	GivenUp map[string]uint64 `json:"given_up,omitempty"`
	// FileUsers come from the ACL file. ArchivedUsers have replaced their lines in that file.
	FileUsers     []string `json:"file_users,omitempty"`
	ArchivedUsers []string `json:"archived_users,omitempty"`
	// DisabledUsers had been archived at an earlier restore, but are not in this one.
	DisabledUsers []string `json:"disabled_users,omitempty"`
}

// OtherGroup is a group that another machine restores.
type OtherGroup struct {
	Group      string `json:"group"`
	RestoredBy string `json:"restored_by,omitempty"`
	Aside      string `json:"aside,omitempty"` // where this machine's data of it has been moved
}

// Run does this machine's part. A refusal matches an *admin.Error or [builder.ErrNotEmpty].
func Run(ctx context.Context, o Options) (Result, error) {
	r := &runner{Options: o, usersRead: map[string]bool{}}
	r.out = Result{Groups: []builder.Result{}, GivenUp: map[string]uint64{}}
	if err := o.checkStopped(ctx); err != nil {
		return r.out, err
	}
	var own, others []step
	for _, g := range o.Groups {
		s, err := r.plan(ctx, g)
		switch {
		case err != nil:
			return r.out, fmt.Errorf("group %s: %w", g.Name, err)
		case g.RestoredBy == o.Copy.Node:
			own = append(own, s)
		default:
			others = append(others, s)
		}
	}
	if o.PlanOnly {
		return r.out, nil
	}
	for r.pending = append(own, others...); len(r.pending) > 0; {
		s := r.pending[0]
		r.pending = r.pending[1:]
		if err := r.execute(ctx, s); err != nil {
			return r.out, fmt.Errorf("group %s: %w", s.Name, err)
		}
	}
	return r.out, r.listFileUsers()
}

type runner struct {
	Options
	out       Result
	pending   []step          // those after the current one
	usersRead map[string]bool // the ACL files that have been compared with a restored state
}

// step is a group whose checks have passed.
type step struct {
	Group
	copy builder.Options
}

func (r *runner) plan(ctx context.Context, g Group) (step, error) {
	s := step{Group: g, copy: r.Copy}
	s.copy.Dir, s.copy.Group, s.copy.Of = g.Dir, g.Name, g.Source.Cluster
	s.copy.InPlace = true
	s.copy.HasPartialImport = r.inspectCopy
	if g.Source.URL != "" {
		var err error
		if s.copy.Archive, err = builder.OpenSource(ctx, s.copy, g.Source); err != nil {
			return s, err
		}
		if err := r.planHistory(ctx, &s); err != nil {
			return s, err
		}
	}
	return s, builder.CheckDir(s.copy)
}

func (r *runner) inspectCopy(state *kv.ReadView) (partial bool, err error) {
	if r.Copy.ToLSN != 0 || !r.Copy.ToTime.IsZero() {
		if err := inplace.CheckAfterCutOver(state); err != nil {
			return false, err
		}
	}
	return migrate.CopyHasPartialImport(state)
}

func (r *runner) execute(ctx context.Context, s step) (err error) {
	if s.RestoredBy == r.Copy.Node {
		err = r.restoreGroup(ctx, s)
	} else {
		err = r.vacate(ctx, s)
	}
	return cmp.Or(err, builder.InheritOwner(s.Dir))
}

func (r *runner) restoreGroup(ctx context.Context, s step) error {
	r.Copy.Progress("group "+s.Name, 0)
	s.copy.BeforeInstall = func(copied builder.Result) error {
		if err := r.preferArchivedUsers(s.Group, copied.Users); err != nil {
			return err
		}
		return r.markPending()
	}
	if s.Sharded {
		return r.restoreShard(ctx, s)
	}
	copied, err := builder.Run(ctx, s.copy)
	if err == nil {
		r.out.Groups = append(r.out.Groups, copied)
	}
	return err
}

func (r *runner) restoreShard(ctx context.Context, s step) error {
	s.Shard.Copy = s.copy
	// Never nil, because --force would then give up any machine that starts late.
	s.Shard.GiveUp = append([]string{}, r.GiveUp...)
	planned, err := inplace.Plan(ctx, s.Shard)
	if err != nil {
		return err
	}
	out, err := planned.Run(ctx, s.Source)
	if out == nil {
		return err
	}
	r.out.Groups = append(r.out.Groups, out.Result) // it tells of a partial import
	return nil
}

func (r *runner) vacate(ctx context.Context, s step) error {
	if err := r.readArchivedUsers(ctx, s); err != nil {
		return err
	}
	if err := r.markPending(); err != nil {
		return err
	}
	aside, err := builder.Vacate(s.copy)
	if err == nil {
		r.out.Others = append(r.out.Others, OtherGroup{s.Name, s.RestoredBy, aside})
	}
	return err
}

// markPending keeps the remaining groups from starting, whether empty or on their former data.
func (r *runner) markPending() error {
	for _, s := range r.pending {
		if err := builder.MarkOmitted(s.Dir); err != nil {
			return err
		}
		if err := builder.MarkOutdated(s.copy); err != nil {
			return err
		}
	}
	return nil
}
