package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"repld/failover"
	"repld/internal/group"
	"repld/internal/restore/copies"
	"repld/internal/restore/sealing"
	"repld/internal/sharding"
	"repld/replicate"
	"repld/wal"
)

// refusalAge is how long a refused handshake counts. A peer repeats it every two seconds.
const refusalAge = 10 * time.Second

// inheritArchive lets a restored group that is not a shard begin a generation of its archive (R31).
func (m *member) inheritArchive() {
	if !m.o.Lineage.Restored {
		return
	}
	m.o.Archive.Restored = true
	// A new generation stops the former nodes, so a copy that has never served begins none.
	m.o.Archive.Replaced = func(history string) bool {
		return m.members.Get().Epoch > 0 && slices.Contains(m.o.Lineage.Replaced, history)
	}
}

// restoreTasks returns the task that closes the group for a restore. users is nil on a witness.
func (m *member) restoreTasks(of HostedGroup, users copies.UserRowsReader) []group.Task {
	if m.o.Restores == nil {
		return nil
	}
	return []group.Task{{Name: "restores", Run: func(ctx context.Context) error {
		<-m.ready
		return m.o.Restores.Watch(ctx, sealing.OpenGroup{
			Status: of.Status, API: of.adminAPI(), Members: m.members.Get, Refused: m.hasRefusal,
			UserRows: users,
			CheckReleases: func() error {
				names, _ := m.mesh.Names()
				return checkReleases(m.mesh, names...)
			},
		})
	}}}
}

// noteLostRole remembers that a restore closes an active. Its hook runs when the group is open
// again, so that it neither delays the seal nor follows that of a later promotion.
func (n *Node) noteLostRole() {
	if n.o.Restores != nil && ClosedByRestore(n.fatalError()) && n.group.Self.Role() == failover.RoleActive {
		n.o.Restores.LostEpoch.Store(uint64(n.group.Fence.Epoch()))
	}
}

func (n *Node) reportLostRole() {
	if n.o.Restores == nil {
		return
	}
	if epoch := n.o.Restores.LostEpoch.Swap(0); epoch != 0 {
		group.RecordLostRole(n.events, wal.Epoch(epoch), "a restore has closed the group")
	}
}

func (m *member) hasRefusal() bool {
	return slices.ContainsFunc(m.mesh.Peers(), func(p replicate.PeerStatus) bool {
		return !p.Connected && time.Since(p.Refusal.At) < refusalAge
	})
}

// checkReleases returns an error if this node and one of the given peers refuse each other because
// their releases are too far apart.
func checkReleases(mesh *replicate.Mesh, nodes ...string) error {
	for _, p := range mesh.Peers() {
		recent := !p.Connected && time.Since(p.Refusal.At) < refusalAge
		if recent && p.Refusal.Code == replicate.RefuseVersion && slices.Contains(nodes, p.Name) {
			return errors.New(p.Refusal.Message)
		}
	}
	return nil
}

// ClosedByRestore reports whether err has ended a group because a restore needs its directory.
func ClosedByRestore(err error) bool {
	return errors.Is(err, sharding.ErrSealed) || errors.Is(err, sharding.ErrReplaced)
}
