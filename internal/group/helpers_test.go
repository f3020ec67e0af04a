package group

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/datadir"
	"repld/internal/group/alarms"
	"repld/internal/group/election"
	"repld/internal/group/restore/rules"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/internal/operate/settings"
	"repld/replicate"
	"repld/test/support/memnet"
)

// openStoppedGroup opens node a of a cluster of a, b and c without running it, so only the test
// changes it.
func openStoppedGroup(t *testing.T, k int, tune func(*Options)) *builder {
	t.Helper()
	o := DefaultOptions()
	o.Cluster, o.Name, o.Dir, o.FS = "shop", "a", "data", vfs.NewMem()
	o.Peers = []Peer{{Name: "b", Addr: "b"}, {Name: "c", Addr: "c"}}
	o.Sync.K, o.Reads = k, settings.ReadsLocal
	o.State.Cache, o.WAL.SegmentSize, o.Disk.Reserve = 4<<20, 256<<10, 0
	if tune != nil {
		tune(&o)
	}
	o.Complete()
	fail := func(err error) { t.Errorf("the node stops: %v", err) }
	id, err := datadir.NewIdentity(o.Cluster, o.Name, time.Now())
	check(t, err)
	journal, err := events.Open(events.Options{FS: o.FS, Dir: "events", Logger: o.Logger})
	check(t, err)
	members, err := election.OpenMembers(o.FS, o.FS.PathJoin(o.Dir, datadir.Groups, o.Group), o.Name, id.Incarnation, o.Logger, fail)
	check(t, err)
	listen := func() (net.Listener, error) { return memnet.Listen(memnet.Addr{Kind: "tcp"}), nil }
	mesh, err := replicate.NewMesh(replicate.MeshOptions{Cluster: o.Cluster, Node: o.Name, Incarnation: id.IncarnationBytes(), Peers: o.MeshPeers(), Listen: listen, Logger: o.Logger})
	check(t, err)
	o.SetMembers(members)
	g, err := build(&o, NodeDeps{Logger: o.Logger, Origin: o.NewGuard(rules.Lineage{}),
		NewImporter: func(*Group) Importer { return noImport{} },
		Identity:    id, Fresh: true, Mesh: mesh, Members: members, Events: journal, Alarms: alarms.New(journal), Fail: fail,
		ResidentMemory: func() (uint64, uint64) { return 0, 0 },
		Load:           func() (int, admin.NodeLoad) { return 0, admin.NodeLoad{} }, CertificateExpiry: func() time.Time { return time.Time{} },
	})
	check(t, err)
	t.Cleanup(func() {
		g.CloseIdlePeerConns()
		check(t, errors.Join(g.Sender.Close(), mesh.Close(), g.Close()))
	})
	return g
}

// noImport is the Importer of a group into which nothing is imported.
type noImport struct{}

func (noImport) Run(context.Context) error                  { return nil }
func (noImport) OnPromoted()                                {}
func (noImport) ExpirySuspended() bool                      { return false }
func (noImport) Closed() string                             { return "" }
func (noImport) Loading() bool                              { return false }
func (noImport) HasPartialImport(kv.Settings) (bool, error) { return false, nil }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// waitTimeout is how long a test waits for an expected event before it fails.
const waitTimeout = 30 * time.Second

// eventually waits until the condition returns nil.
func eventually(t *testing.T, holds func() error) {
	t.Helper()
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(waitTimeout); ; <-tick.C {
		err := holds()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			t.Fatal(err)
		}
	}
}
