package origin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"repld/failover"
	"repld/wal"
)

// GuardedTokenStore is a token store as promotions use it: Load fails if the store has another
// owner.
type GuardedTokenStore struct {
	failover.Store
	owned failover.OwnedStore // nil if the store records no owner
	name  string
	guard *Guard
	seen  atomic.Pointer[failover.Owner] // by the last CheckOwner
}

// WrapTokenStore wraps the store of the group called name. owned is the same store if it records an
// owner.
func (g *Guard) WrapTokenStore(name string, store failover.Store, owned failover.OwnedStore) *GuardedTokenStore {
	return &GuardedTokenStore{Store: store, owned: owned, name: name, guard: g}
}

// Load implements failover.Store.
func (t *GuardedTokenStore) Load(ctx context.Context) (failover.Record, error) {
	record, err := t.Store.Load(ctx)
	if err != nil {
		return record, err
	}
	if err := t.CheckOwner(ctx); err != nil || t.owned == nil || t.Unowned() {
		return record, err
	}
	return withoutTenuresBefore(record, t.guard.o.Lineage.Epoch), nil
}

// withoutTenuresBefore hides the epochs of the histories that a restore has replaced. It has
// accounted for their writes (R31), so a promotion must not wait for their holders.
func withoutTenuresBefore(r failover.Record, first wal.Epoch) failover.Record {
	if r.Epoch < first {
		return failover.Record{Rev: r.Rev}
	}
	if r.Forgotten < first {
		r.Forgotten = 0
	}
	replaced := func(t failover.Tenure) bool { return t.Epoch < first }
	r.History = slices.DeleteFunc(slices.Clone(r.History), replaced)
	return r
}

// CheckOwner returns an error if the store belongs to another group or history. For a blank node of
// the same group, the promotion rule decides whether a new history may begin.
func (t *GuardedTokenStore) CheckOwner(ctx context.Context) error {
	if t.owned == nil {
		return nil
	}
	owner, err := t.owned.Owner(ctx)
	if err != nil {
		return err
	}
	t.seen.Store(&owner)
	own := t.guard.localClaim()
	sameHistory := own.Empty || own.ID.ID == "" || own.ID.ID == owner.History
	if l := t.guard.o.Lineage; l.Epoch != 0 && slices.Contains(l.Replaced, owner.History) {
		sameHistory = true // a restore has sealed its nodes, or given them up
	}
	if owner.Name == "" || owner.Name == t.name && sameHistory {
		return nil
	}
	return fmt.Errorf("%w: the token store belongs to %s (history %s), and this node to %s "+
		"(history %s): check the data directory, or set token.path or token.etcd.prefix to an "+
		"unused location", failover.ErrRefused, owner.Name, owner.History, t.name, cmp.Or(own.ID.ID, "without id"))
}

// ClaimOwnership records this node's history as the owner. The caller holds the token.
func (t *GuardedTokenStore) ClaimOwnership(ctx context.Context) error {
	owner := failover.Owner{Name: t.name, History: t.guard.localClaim().ID.ID}
	if seen := t.seen.Load(); t.owned == nil || seen != nil && *seen == owner {
		return nil
	}
	return t.owned.SetOwner(ctx, owner)
}

// CheckAndOwn is CheckOwner for the holder of the token. It records a missing owner and reads it
// back, because a store may skip the write.
func (t *GuardedTokenStore) CheckAndOwn(ctx context.Context) error {
	if err := t.CheckOwner(ctx); err != nil || !t.Unowned() {
		return err
	}
	if err := t.ClaimOwnership(ctx); err != nil {
		return err
	}
	return t.CheckOwner(ctx)
}

// Unowned reports whether the last CheckOwner found no owner in a store that should record one.
func (t *GuardedTokenStore) Unowned() bool {
	seen := t.seen.Load()
	return seen != nil && seen.Name == ""
}
