package snapshot_test

import (
	"context"
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/snapshot"
	"repld/wal"
)

// R23: the old checkpoints go only once the new one has been read, even at the same position.
func TestReplaceChecksBeforeItDrops(t *testing.T) {
	fs := vfs.NewMem()
	s := openState(t, fs, "state")
	(&history{t: t, s: s, q: s.NewEvaluator()}).write(10)
	var damage error
	r := ringOf(t, fs, s, func(o *snapshot.RingOptions) {
		o.Count = 1
		o.Digest = func(context.Context, string) (wal.Hash, int64, error) { return 1, 1, damage }
	})
	old := take(t, r)
	for _, damage = range []error{errors.New("damaged"), nil} {
		_, err := r.Replace(t.Context())
		all := r.List()
		if !errors.Is(err, damage) || len(all) != 1 || (all[0].ID == old.ID) != (damage != nil) {
			t.Errorf("with %v: %v, and the ring has %v", damage, err, all)
		}
	}
}
