package failover

import (
	"crypto/rand"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/wal"
)

// HistoryID returns the id of the group's history (R23), or "" while the id is not final.
func (m *Members) HistoryID() string {
	if m == nil || !m.Cluster.Final {
		return ""
	}
	return m.Cluster.ID
}

// NewHistory durably gives a restored group directory a new history id and an empty membership.
func NewHistory(files vfs.FS, dir string) (id string, err error) {
	id = rand.Text()
	return id, WriteMembers(files, dir, &Members{Cluster: ClusterID{ID: id, Final: true}})
}

// Next generates the id of a history that begins in epoch on a node that knows c. If c is final, an
// operator is replacing that history. The new id then keeps the prefix of c, so that witnesses and
// blank nodes can distinguish it from the id of an unrelated cluster.
func (c ClusterID) Next(epoch wal.Epoch) ClusterID {
	if !c.Final {
		return ClusterID{ID: rand.Text(), Drawn: epoch}
	}
	return ClusterID{ID: c.prefix() + "-" + rand.Text(), Drawn: max(epoch, c.Drawn+1), Final: true}
}

// Replaces reports whether c descends from old by Next.
func (c ClusterID) Replaces(old ClusterID) bool {
	return c.Final && c.ID != old.ID && c.ID != c.prefix() &&
		c.prefix() == old.prefix() && c.Drawn > old.Drawn
}

func (c ClusterID) prefix() string {
	prefix, _, _ := strings.Cut(c.ID, "-")
	return prefix
}

// Others returns the nodes besides self that the membership or the tenures name and that are not
// recorded as removed, sorted. A node may promote itself alone only if there are none (R20).
func (m *Members) Others(self string, tenures ...Tenure) []string {
	names := slices.Concat(m.Voters, m.Roster.Names(), []string{m.Holder, m.Joining.Node})
	for _, t := range tenures {
		names = append(append(names, t.Holder), t.Sync.Members...)
	}
	slices.Sort(names)
	return without(m.Present(slices.Compact(names)), []string{self, ""})
}
