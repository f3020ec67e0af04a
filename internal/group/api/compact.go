package api

import (
	"context"
	"errors"
	"fmt"

	"repld/internal/kv"
	"repld/internal/operate/admin"
)

// compactionStep is the most that Compact rewrites between two reports of its progress.
const compactionStep = 256 << 20

// compact serves [admin.Compact].
func (h *Handlers) compact(ctx context.Context, req admin.CompactRequest, emit func(admin.Event)) (admin.CompactResult, error) {
	result := admin.CompactResult{Node: h.Settings.Node}
	room := int64(compactionStep)
	if disk, err := h.Settings.FS.GetDiskUsage(h.Settings.Dir); err == nil {
		room = min(room, int64(disk.AvailBytes/2))
	}
	err := h.Store.State.Use(ctx, func(ctx context.Context, st *kv.Store) error {
		if err := st.Flush(); err != nil {
			return err
		}
		result.BytesBefore = st.Metrics().TableBytes
		defer func() { result.BytesAfter = st.Metrics().TableBytes }()
		return st.CompactAll(ctx, room, func(done, total int64) {
			emit(admin.Event{Message: "compacting the state of " + h.Settings.Node, Percent: 100 * float64(done) / float64(total)})
		})
	})
	if errors.Is(err, kv.ErrNoSpace) {
		err = fmt.Errorf("%w; free some space on node %s, then run the command again", err, h.Settings.Node)
	}
	return result, err
}
