package shardimport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"repld/internal/operate/admin"
)

// Group is a group that receives keys.
type Group struct {
	Name   string // empty if it is the only one
	Follow func(context.Context, admin.FollowRequest, func(admin.Event)) (admin.FollowResult, error)
}

// Groups are the groups that together own all slots. Every caller must use the same order.
type Groups []Group

func (g Group) label(text string) string {
	if g.Name == "" || text == "" {
		return text
	}
	return "group " + g.Name + ": " + text
}

func (g Group) call(ctx context.Context, req admin.FollowRequest) (admin.FollowResult, error) {
	r, err := g.Follow(ctx, req, nil)
	if err != nil && g.Name != "" {
		err = fmt.Errorf("group %s: %w", g.Name, err)
	}
	return r, err
}

// member is a group with its last known state. ID is empty if it has no import.
type member struct {
	Group
	admin.ShardedImport
}

func (m *member) importing() bool { return m.ID != "" && !m.Opened }

// step sends an action to each member in turn, and records the new states.
func step(ctx context.Context, members []*member, action string) error {
	for _, m := range members {
		r, err := m.call(ctx, admin.FollowRequest{Do: action, ID: m.ID, Offsets: m.Offsets})
		if err != nil {
			return err
		}
		m.ShardedImport = admin.ValueOrZero(r.Sharded)
	}
	return nil
}

// Import is the state of all groups, for one operation.
type Import struct{ members []*member }

// Inspect asks each group for its state.
func (groups Groups) Inspect(ctx context.Context) (im Import, err error) {
	for _, g := range groups {
		im.members = append(im.members, &member{Group: g})
	}
	return im, step(ctx, im.members, admin.FollowInspect)
}

func (im Import) where(is func(*member) bool) []*member {
	return slices.DeleteFunc(slices.Clone(im.members), func(m *member) bool { return !is(m) })
}

// Running reports whether a group is importing a Redis Cluster.
func (im Import) Running() bool { return slices.ContainsFunc(im.members, (*member).importing) }

// Complete reports whether all groups have been cut over.
func (im Import) Complete() bool {
	return !slices.ContainsFunc(im.members, func(m *member) bool { return !m.Opened })
}

// decided reports whether a group has opened for an import that another still runs.
func (im Import) decided() bool {
	return slices.ContainsFunc(im.where((*member).importing), func(closed *member) bool {
		return slices.ContainsFunc(im.members, func(m *member) bool { return m.Opened && m.ID == closed.ID })
	})
}

func refused(text string) error { return &admin.Error{Code: admin.CodeRefused, Message: text} }

const interrupted = "a cut-over has not finished: run replctl import --cut-over"

// checkSameImport returns an error unless all groups take part in one import.
func (im Import) checkSameImport() error {
	for _, m := range im.members {
		if m.ID == "" || m.ID != im.members[0].ID {
			return refused(m.label("it takes no part in the import: repeat the interrupted replctl import command, or run replctl import --abort"))
		}
	}
	return nil
}

// Begin starts or resumes the import in each group. If a group refuses a new import, Begin aborts
// it in the others.
func (im Import) Begin(ctx context.Context, req admin.FollowRequest) error {
	resumed := im.Running()
	switch {
	case im.decided():
		return refused(interrupted)
	case resumed && !im.members[0].importing():
		return refused("an abort has not finished: run replctl import --abort")
	}
	for _, m := range im.members {
		r, err := m.call(ctx, req)
		if err != nil && !resumed {
			return errors.Join(err, im.ForceAbort(ctx))
		} else if err != nil {
			return err
		}
		m.ShardedImport = admin.ValueOrZero(r.Sharded)
		req.ID = m.ID // the first group chooses it
	}
	return nil
}

// Status returns the totals of all groups, and the first problem.
func (im Import) Status(ctx context.Context) (admin.FollowResult, error) {
	total := admin.FollowResult{Linked: true, Sharded: &admin.ShardedImport{ID: im.members[0].ID}}
	for _, m := range im.where((*member).importing) {
		r, err := m.call(ctx, admin.FollowRequest{Do: admin.FollowStatus})
		if err != nil {
			return total, err
		}
		total.Source, total.Since = r.Source, r.Since
		total.Problem = cmp.Or(total.Problem, m.label(r.Problem))
		total.Loading, total.Linked = total.Loading || r.Loading, total.Linked && r.Linked
		total.Read += r.Read
		total.Offset += r.Offset
		if total.Behind < 0 || r.Behind < 0 {
			total.Behind = -1
		} else {
			total.Behind += r.Behind
		}
	}
	return total, im.checkSameImport()
}

// quietTime is how long the source must not change before a cut-over.
const quietTime = time.Second

// CutOver opens all groups to clients, provided that the source has stopped changing.
func (im Import) CutOver(ctx context.Context, report func(string)) error {
	if im.decided() {
		// A concurrent cut-over may have resumed a group's replication.
		if err := seal(ctx, im.where(func(m *member) bool { return m.importing() && !m.Sealed })); err != nil {
			return err
		}
	} else if !im.Complete() {
		if err := im.prepare(ctx, report); err != nil {
			return fmt.Errorf("the cut-over was not made: %w", err)
		}
	}
	if err := step(ctx, im.where((*member).importing), admin.FollowOpen); err != nil {
		return fmt.Errorf("%w. Keep the source's writers stopped, and repeat replctl import --cut-over", err)
	}
	return nil
}

// prepare seals all groups and compares the key counts. After a failure, replication continues.
func (im Import) prepare(ctx context.Context, report func(string)) error {
	if err := im.checkSameImport(); err != nil {
		return err
	}
	report("checking that the source has stopped changing")
	err := seal(ctx, im.members)
	if err == nil {
		err = im.compareKeyCounts(report)
	}
	if err != nil {
		return errors.Join(err, step(ctx, im.where(func(m *member) bool { return m.Sealed }), admin.FollowCatchUp))
	}
	return nil
}

func seal(ctx context.Context, members []*member) error {
	if err := step(ctx, members, admin.FollowCatchUp); err != nil || len(members) == 0 {
		return err
	}
	select {
	case <-time.After(quietTime):
		return step(ctx, members, admin.FollowSeal)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (im Import) compareKeyCounts(report func(string)) error {
	var here, there int64
	shards := map[string]int64{} // several groups may report the same shard
	for _, m := range im.members {
		here += m.Keys
		maps.Copy(shards, m.SourceKeys)
	}
	for _, keys := range shards {
		there += keys
	}
	if here != there {
		return fmt.Errorf("the source has %d keys, but this cluster has %d. Run replctl import --abort, then import again", there, here)
	}
	report(fmt.Sprintf("this cluster has all %d keys of %d shards", here, len(shards)))
	return nil
}

// Abort removes the imported data from all groups, unless one has opened.
func (im Import) Abort(ctx context.Context) error {
	if im.decided() {
		return refused("some groups already accept writes, because " + interrupted)
	}
	return im.ForceAbort(ctx)
}

// ForceAbort removes the imported data from the groups that have not opened.
func (im Import) ForceAbort(ctx context.Context) error {
	return step(ctx, im.where((*member).importing), admin.FollowAbort)
}
