package election

import (
	"log/slog"
	"testing"
	"testing/synctest"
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

// A voter that still counts the active as alive waits briefly for the proof of its death.
func TestVoteAwaitsProofOfDeath(t *testing.T) {
	for proofAfter, want := range map[time.Duration]bool{0: true, 3 * time.Millisecond: true, time.Second: false} {
		synctest.Test(t, func(t *testing.T) {
			v, began := &Voter{o: Options{Interval: 100 * time.Millisecond}, voteRequests: make(chan voteRequest)}, time.Now()
			defer close(v.voteRequests)
			go func() { // the detector
				for q := range v.voteRequests {
					wait := max(proofAfter-time.Since(began), 0)
					q.vote <- failover.Vote{Support: wait == 0, Wait: failover.Mono(wait)}
				}
			}()
			vote := v.decideVote(failover.Poll{})
			if took := time.Since(began); vote.Support != want || took != min(proofAfter, 10*time.Millisecond) {
				t.Errorf("proof after %v: support is %t after %v", proofAfter, vote.Support, took)
			}
		})
	}
}

// followerOfA is a node in epoch 3, which a holds.
type followerOfA struct{}

func (followerOfA) Self() failover.Self                        { return failover.Self{} }
func (followerOfA) CurrentEpoch() (wal.Epoch, string)          { return 3, "a" }
func (followerOfA) MustSave(failover.Beat) bool                { return false }
func (followerOfA) Save(failover.Beat)                         {}
func (followerOfA) OnHeartbeat(failover.Beat)                  {}
func (followerOfA) OnAck(string, heartbeat.Ack, failover.Mono) {}
func (followerOfA) OnSuspected(string, bool)                   {}
