package group

import (
	"context"
	"errors"
	"fmt"

	"repld/internal/kv"
	"repld/internal/operate/admin"
)

// compactionStep is the most that Compact rewrites between two reports of its progress.
const compactionStep = 256 << 20

// Compact serves [admin.Compact].
func (a API) Compact(ctx context.Context, req admin.CompactRequest, emit func(admin.Event)) (admin.CompactResult, error) {
	result := admin.CompactResult{Node: a.o.Name}
	room := int64(compactionStep)
	if disk, err := a.o.FS.GetDiskUsage(a.o.Dir); err == nil {
		room = min(room, int64(disk.AvailBytes/2))
	}
	err := a.State.Use(ctx, func(ctx context.Context, st *kv.Store) error {
		if err := st.Flush(); err != nil {
			return err
		}
		result.BytesBefore = st.Metrics().TableBytes
		defer func() { result.BytesAfter = st.Metrics().TableBytes }()
		return st.CompactAll(ctx, room, func(done, total int64) {
			emit(admin.Event{Message: "compacting the state of " + a.o.Name, Percent: 100 * float64(done) / float64(total)})
		})
	})
	if errors.Is(err, kv.ErrNoSpace) {
		err = fmt.Errorf("%w; free some space on node %s, then run the command again", err, a.o.Name)
	}
	return result, err
}
