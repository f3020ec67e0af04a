package reshard

import (
	"fmt"
	"maps"
	"slices"

	"repld/internal/base/bytesize"
	"repld/internal/kv"
	"repld/internal/reshard/protocol"
)

// requireCompleteCopy returns an error unless the replies to seal and await allow the attempt of m
// to open the new cluster.
func (ps *peers) requireCompleteCopy(m protocol.CoordinatorMark, sources, targets []protocol.GroupState) error {
	for i, g := range sources {
		if g.Source == nil || sealOf(*g.Source) != m.Attempt {
			return fmt.Errorf("%s is not sealed", ps.describe(ps.sources[i]))
		}
	}
	for i, g := range targets {
		if !isReady(&g, m.Attempt) || !isChecked(&g, m.Round) {
			return fmt.Errorf("%s has started its copy again since the check", ps.describe(ps.targets[i]))
		}
	}
	if old, copied := sumKeys(sources), sumKeys(targets); !maps.Equal(old, copied) {
		return fmt.Errorf("the numbers of keys by database are %v in %s, but %v in %s",
			old, ps.plan.From.Name, copied, ps.plan.To.Name)
	}
	return ps.requireEqualShared(sources, targets)
}

func sumKeys(groups []protocol.GroupState) map[int]int64 {
	sum := map[int]int64{}
	for _, g := range groups {
		for db, n := range g.Keys {
			sum[db] += n
		}
	}
	return sum
}

func (ps *peers) requireCopiedDatabases(sources []protocol.GroupState) error {
	for db := range sumKeys(sources) {
		if db != 0 && ps.plan.To.ClusterMode {
			return fmt.Errorf("%s has keys in database %d, but cluster mode has only database 0: move or delete them",
				ps.plan.From.Name, db)
		}
	}
	return nil
}

// requireRoom refuses a target that would refuse writes once it opens, or evict keys that the old
// cluster keeps. The copy itself ignores the size limit.
func (ps *peers) requireRoom(sources, targets []protocol.GroupState) error {
	isCache := slices.ContainsFunc(sources, func(g protocol.GroupState) bool { return g.Evicts })
	for i, g := range targets {
		size := kv.SizeStatus{Limit: kv.SizeLimit{Bytes: g.SizeLimit}}
		if size.Bytes = g.SizeUsed; size.Full() || size.NearlyFull() && g.Evicts && !isCache {
			return fmt.Errorf("%s holds %s, and its limits.size is %s: raise that limit",
				ps.describe(ps.targets[i]), bytesize.Format(g.SizeUsed), bytesize.Format(g.SizeLimit))
		}
	}
	return nil
}

func (ps *peers) requireEqualShared(sources, targets []protocol.GroupState) error {
	groups := ps.all()
	for i, g := range slices.Concat(sources, targets) {
		if g.Shared != sources[0].Shared {
			return fmt.Errorf("%s and %s differ in their functions, replicated users or CONFIG parameters: "+
				"make them equal in all groups of %s",
				ps.describe(groups[0]), ps.describe(groups[i]), ps.plan.From.Name)
		}
	}
	return nil
}
