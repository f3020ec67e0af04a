package origin

import (
	"encoding/json"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/group/restore/rules"
	"repld/replicate"
	"repld/wal"
)

// Options configure a Guard. All are required.
type Options struct {
	FS          vfs.FS
	Dir         string // group directory
	Node        string
	SharedToken bool // the node uses a shared token store
	Members     Members
	DataPeers   func() []string
	Lineage     rules.Lineage
}

// LocalState is what a Guard needs of the node's recovered state.
type LocalState struct {
	Fence *failover.Fence
	Empty func() bool
	Root  wal.Hash // see [HistoryClaim]
}

// Guard decides which peers share this node's history, and keeps the Record. Data nodes and
// witnesses have one. It is safe for concurrent use.
type Guard struct {
	o      Options
	local  atomic.Pointer[LocalState] // nil during recovery, when a log repair may contact peers
	record atomic.Pointer[Record]     // as on disk; replaced under write
	write  sync.Mutex

	mu struct {
		sync.Mutex
		claims map[string]HistoryClaim // the last one of each peer, admitted or not
	}
}

// NewGuard returns a Guard that compares only ids and memberships until Recover is called.
func NewGuard(o Options) *Guard {
	g := &Guard{o: o}
	g.record.Store(&Record{})
	g.mu.claims = map[string]HistoryClaim{}
	return g
}

// Lineage returns what the node knows about its restores.
func (g *Guard) Lineage() rules.Lineage { return g.o.Lineage }

// Recover reads the Record and notes a change of the token store since the last start.
func (g *Guard) Recover(local LocalState) error {
	record, found, err := readRecord(g.o.FS, g.o.Dir)
	if err != nil {
		return err
	}
	g.record.Store(&record)
	g.local.Store(&local)
	if g.IsSoleMember() && !local.Empty() { // earlier releases left a single node's id provisional
		if err := g.FinalizeClusterID(); err != nil {
			return err
		}
	}
	// Earlier releases wrote no Record, but automatic failover implies a shared store.
	wasShared := record.SharedToken || !found && g.o.Members.Get().Leased
	return g.Update(func(r *Record) {
		if r.SharedToken = g.o.SharedToken; wasShared && !r.SharedToken {
			r.SharedUntil = local.Fence.Epoch()
		}
	})
}

// Record returns what is on disk.
func (g *Guard) Record() Record { return *g.record.Load() }

// Update changes the Record durably. It writes nothing if nothing changes.
func (g *Guard) Update(change func(*Record)) error {
	g.write.Lock()
	defer g.write.Unlock()
	next := g.Record()
	if change(&next); reflect.DeepEqual(next, g.Record()) {
		return nil
	}
	if err := writeRecord(g.o.FS, g.o.Dir, next); err != nil {
		return err
	}
	g.record.Store(&next)
	return nil
}

// SaveFirstEpoch implements [failover.RunnerOptions.SaveFirstEpoch].
func (g *Guard) SaveFirstEpoch(epoch wal.Epoch) error {
	return g.Update(func(r *Record) { r.FirstEpoch = max(r.FirstEpoch, epoch) })
}

// IsSoleMember reports whether this node's history has no other member: it is a single node's, or
// restored.
func (g *Guard) IsSoleMember() bool {
	c, m := g.localClaim(), g.o.Members.Get()
	if m.Epoch == 0 && c.ID.Final && !c.Empty {
		return len(m.Others(g.o.Node, g.local.Load().Fence.State().Last())) == 0
	}
	return c.SoloEpoch > 0
}

// AdoptClusterID durably merges id into the membership. A final ID is superseded only by its
// designated replacement.
func (g *Guard) AdoptClusterID(id failover.ClusterID) error {
	return g.o.Members.Change(func(m *failover.Members) *failover.Members {
		return m.Merge(&failover.Members{Cluster: id})
	})
}

// FinalizeClusterID makes the ID final. The caller must know that no node can generate another one
// for this history.
func (g *Guard) FinalizeClusterID() error {
	id := g.o.Members.Get().Cluster
	id.Final = id.ID != ""
	return g.AdoptClusterID(id)
}

func (g *Guard) localClaim() HistoryClaim {
	m := g.o.Members.Get()
	c := HistoryClaim{Node: g.o.Node, ID: m.Cluster, Detached: g.Record().Detached, SharedToken: g.o.SharedToken}
	var last failover.Tenure
	if l := g.local.Load(); l != nil {
		last = l.Fence.State().Last()
		c.Empty, c.Root, c.Epoch = l.Empty(), l.Root, last.Epoch
	}
	switch {
	case len(m.Others(m.Holder)) > 0:
		c.ClusterEpoch = m.Epoch
	case m.Holder == g.o.Node:
		c.SoloEpoch = m.Epoch
		if len(m.Others(g.o.Node, last)) == 0 { // a start may have ended before its epoch began
			c.SoloEpoch = max(m.Epoch, last.Epoch)
		}
	}
	return c
}

// AddHandshakeChecks adds the comparison of histories to the handshakes of a mesh.
func (g *Guard) AddHandshakeChecks(o *replicate.MeshOptions) {
	o.AdmitHistory = g.admitPeer
	o.History = func() string {
		doc, _ := json.Marshal(g.localClaim()) // strings and numbers cannot fail
		return string(doc)
	}
}

func (g *Guard) admitPeer(node, clusterID, history string) error {
	peer := HistoryClaim{Node: node, ID: failover.ClusterID{ID: clusterID, Final: clusterID != ""}}
	if history != "" {
		if err := json.Unmarshal([]byte(history), &peer); err != nil {
			return fmt.Errorf("history of node %s: %w", node, err)
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.claims[node] = peer
	own := g.localClaim()
	if err := checkCompatible(peer, own); err != nil || !own.Empty {
		return err
	}
	if peer.SoloEpoch > 0 && own.ClusterEpoch == 0 {
		if err := g.onlyHistoryLocked(peer); err != nil {
			return err
		}
	}
	if peer.ID.Final && own.ID.ID == "" && own.Epoch == 0 {
		// Under the lock, so that a new node never admits two histories.
		return g.AdoptClusterID(peer.ID)
	}
	return nil
}

// onlyHistoryLocked checks that a former single node has the only history among the data nodes.
func (g *Guard) onlyHistoryLocked(solo HistoryClaim) error {
	for _, name := range g.o.DataPeers() {
		other, answered := g.mu.claims[name]
		if !answered {
			return &replicate.HandshakeError{Code: replicate.RefuseNode, Message: fmt.Sprintf(
				"node %s adopts the data of the former single node %s only after every data node "+
					"has answered: start %s", g.o.Node, solo, name)}
		}
		if err := checkCompatible(solo, other); err != nil {
			return err
		}
	}
	return nil
}

// IsForeignHeartbeat reports whether a heartbeat comes from another history. Two nodes that were
// blank when they connected may have adopted different ones since.
func (g *Guard) IsForeignHeartbeat(b failover.Beat) bool {
	if id := b.Members.HistoryID(); id == "" || id == g.o.Members.Get().HistoryID() {
		return false
	}
	empty := b.Blank || b.Role == failover.RoleWitness
	return differentIDs(g.localClaim(), HistoryClaim{ID: b.Members.Cluster, Empty: empty})
}

// BeforeFollowing notes that this node is about to follow holder in epoch. If only the holder uses
// a shared token store, it can change the sync set there without this node's knowledge.
func (g *Guard) BeforeFollowing(holder string, epoch wal.Epoch) error {
	g.mu.Lock()
	shared := g.mu.claims[holder].SharedToken
	g.mu.Unlock()
	if !shared || g.o.SharedToken {
		return nil
	}
	return g.Update(func(r *Record) { r.SharedUntil = epoch })
}

// Members holds the node's member record. It is an interface so that replctl, which uses this
// package, does not depend on package election, which does not build on Windows.
type Members interface {
	Get() *failover.Members
	Change(next func(*failover.Members) *failover.Members) error
}
