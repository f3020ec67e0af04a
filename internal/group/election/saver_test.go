package election

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"repld/failover"
	"repld/internal/group/heartbeat"
	"repld/replicate"
)

// slowFollower has one setting to save, and does so when disk is closed.
type slowFollower struct {
	followerOfA
	disk  chan struct{}
	saved atomic.Bool
}

func (f *slowFollower) MustSave(failover.Beat) bool { return !f.saved.Load() }

func (f *slowFollower) Save(failover.Beat) {
	<-f.disk
	f.saved.Store(true)
}

// R3, R34
func TestHeartbeatIsAnsweredWithoutSupportUntilSaved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := new(Members)
		members.record.Store(new(failover.Members))
		peers := []replicate.Peer{{Name: "a"}, {Name: "c"}}
		mesh, err := replicate.NewMesh(replicate.MeshOptions{Cluster: "test", Node: "b", Peers: peers})
		if err != nil {
			t.Fatal(err)
		}
		node := &slowFollower{disk: make(chan struct{})}
		v, err := New(Options{
			Members: members, Mesh: mesh, Interval: 100 * time.Millisecond, Lease: time.Second,
			Clock: func() failover.Mono { return 1 }, Node: node, Logger: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		go v.runSaver(t.Context())
		beat := failover.Beat{Role: failover.RoleActive, Epoch: 3, Holder: "a"}
		for range 2 {
			r := v.handleRequest("a", heartbeat.Request{Beat: beat, Poll: &failover.Poll{Epoch: 4}})
			if r.Ack.Supports || r.Vote.Support || r.Ack.Epoch != 3 {
				t.Errorf("while the disk hangs: %+v, %+v", r.Ack, r.Vote)
			}
		}
		if len(v.observations) != 2 {
			t.Errorf("the detector has got %d of 2 heartbeats", len(v.observations))
		}
		close(node.disk)
		if r := v.handleRequest("a", heartbeat.Request{Beat: beat}); !r.Ack.Supports {
			t.Errorf("after the save: %+v", r.Ack)
		}
	})
}
