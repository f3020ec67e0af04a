package election

import (
	"log/slog"
	"testing"
	"time"

	"repld/failover"
	"repld/internal/group/heartbeat"
	"repld/replicate"
	"repld/wal"
)

// Once the active's process is known to be dead, a heartbeat that was read earlier but answered
// late does not renew its lease. Otherwise the next active would wait for a lease that no process
// holds. R14 still holds, because a dead process serves no reads. A process that responds again
// gets a lease again.
func TestNoLeaseForDeadProcess(t *testing.T) {
	now := failover.Mono(time.Hour)
	known := new(Members)
	known.record.Store(new(failover.Members))
	mesh, err := replicate.NewMesh(replicate.MeshOptions{Cluster: "test", Node: "b", Peers: []replicate.Peer{{Name: "a"}, {Name: "c"}}})
	if err != nil {
		t.Fatal(err)
	}
	v, err := New(Options{
		Members: known,
		Mesh:    mesh, Interval: 100 * time.Millisecond, Lease: 500 * time.Millisecond, Clock: func() failover.Mono { return now },
		Node: followerOfA{}, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	now += failover.Mono(time.Second) // any lease granted before the start has expired
	beat := failover.Beat{Node: "a", Role: failover.RoleActive, Epoch: 3, Holder: "a"}
	if !v.ackHeartbeat(beat).Supports {
		t.Fatal("the active is not supported")
	}
	v.handleAction(failover.Suspected{Node: "a", Evidence: "killed", Proof: true})
	if _, left := v.OutstandingLease(4); left != 0 {
		t.Fatalf("the dead are owed %d", left)
	}
	if v.ackHeartbeat(beat).Supports {
		t.Error("the dead are supported")
	}
	if _, left := v.OutstandingLease(4); left != 0 {
		t.Errorf("their last words are promised %v", time.Duration(left))
	}
	v.handleAction(failover.Recovered{Node: "a"})
	if !v.ackHeartbeat(beat).Supports {
		t.Error("a process that is heard again is not supported")
	}
	if _, left := v.OutstandingLease(4); left == 0 {
		t.Error("and nothing is owed to it")
	}
}

// followerOfA is a node in epoch 3, which a holds.
type followerOfA struct{}

func (followerOfA) Self() failover.Self                        { return failover.Self{} }
func (followerOfA) CurrentEpoch() (wal.Epoch, string)          { return 3, "a" }
func (followerOfA) OnHeartbeat(failover.Beat)                  {}
func (followerOfA) OnAck(string, heartbeat.Ack, failover.Mono) {}
func (followerOfA) OnSuspected(string, bool)                   {}
