package group

import (
	"context"
	"errors"
	"fmt"

	"repld/internal/group/peers"
	"repld/internal/kv"
	"repld/internal/operate/admin"
)

var _ admin.CompactHandler = API{}

// compactProtocolVersion is the first peer protocol version whose nodes have Compact.
const compactProtocolVersion = 5

// compactionStep is the most that Compact rewrites between two reports of its progress.
const compactionStep = 256 << 20

// Compact implements admin.CompactHandler.
func (a API) Compact(ctx context.Context, req admin.CompactRequest, emit func(admin.Event)) (admin.CompactResult, error) {
	if other := a.remoteTarget(&req.Node); other != "" {
		if peers.Connected(a.Peers.Mesh, other) && !a.Peers.Mesh.Speaks(other, compactProtocolVersion) {
			return admin.CompactResult{}, &admin.Error{Code: admin.CodeRefused, Message: "node " + other + " runs an older version without this command: upgrade it"}
		}
		end, err := a.forward(ctx, other, admin.PathCompact, req, emit)
		return admin.ValueOrZero(end.Compact), err
	}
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
