package group

import (
	"context"
	"time"

	"repld/internal/collection"
	"repld/internal/group/writes"
	"repld/internal/kv"
)

// expireFields removes up to expireKeys fields of hashes that are due. It returns what expireSome does; a hash of which none is due yet counts for one.
func (g *Group) expireFields(ctx context.Context) (n int, held time.Duration) {
	left := expireKeys
	remove := func(t *kv.Txn, due kv.DueHash) (bool, error) {
		if left <= 0 {
			return false, nil
		}
		removed, err := collection.RemoveDue(t, due, left)
		if removed > 0 && err == nil {
			g.audience.fieldsExpired(t, due)
		}
		left -= max(removed, 1)
		return removed > 0, err
	}
	if n, held = g.dropped(writes.Expire(ctx, g.Seq, g.Voter.Clocks.Now(), (*kv.Sequencer).DueFields, remove, expireKeys)); n == 0 {
		return 0, held
	}
	return expireKeys - left, held
}
