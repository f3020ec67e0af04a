package node

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"repld/internal/base/sleep"
	"repld/internal/group/drill"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
	"repld/test/support/testenv"
	"repld/wal"
)

// These tests hold R35. Low rates make a megabyte take as long as 100 GB do.

// pairWithDifference returns an active and a standby with 1 MiB, in which one row differs.
func pairWithDifference(t *testing.T, change func(string, *Options)) (a, b *testNode) {
	t.Helper()
	c := newCluster(t, 1, func(name string, o *Options) {
		o.Heartbeat.Interval, o.Heartbeat.Epochs = 2*time.Second, 2*time.Second // hours pass faster
		o.Heartbeat.Pause, o.Heartbeat.Suspect = 8*time.Second, 10*time.Second
		o.Failover.Lease, o.Failover.StepDown = 8*time.Second, time.Minute
		change(name, o)
	}, "a", "b")
	c.start()
	c.promote("a")
	a = c.nodes["a"]
	a.fill(1 << 20)
	c.waitSettled("a")
	c.stop("b")
	c.tamperRow("b", "\x01key 7", "\x00\x00planted")
	c.start("b")
	a.mustSet("connected")
	c.waitSettled("a")
	return a, c.nodes["b"]
}

func TestReplacementWaitsWhileSnapshotArrives(t *testing.T) {
	testenv.Long(t)
	for _, command := range []string{"reseed", "repair"} {
		bubble.Run(t, command, func(t *testing.T) {
			a, b := pairWithDifference(t, func(string, *Options) {})
			a.group.Sender.SetBulkRate(200)
			began := time.Now()
			var err error
			if command == "reseed" {
				_, err = admin.Reseed.Run(t.Context(), b.api(), admin.ReseedRequest{}, ignore)
			} else {
				_, err = admin.Verify.Run(t.Context(), a.api(), admin.VerifyRequest{RepairFrom: "a"}, ignore)
			}
			if took := time.Since(began); err != nil || took < 70*time.Minute {
				t.Fatalf("after %v: %v", took, err)
			}
			a.expectReplicasEqual(t)
		})
	}
}

// replayingFork applies a record each minute for a while, and exits after two hours.
type replayingFork struct {
	drill.ForkedNode
	opened  time.Time
	replays time.Duration
}

func (f replayingFork) Ready() <-chan struct{}        { return nil }
func (f replayingFork) Run(ctx context.Context) error { return sleep.For(ctx, 2*time.Hour) }
func (f replayingFork) AppliedLSN() wal.LSN {
	return wal.LSN(min(time.Since(f.opened), f.replays).Minutes())
}

func TestDrillWaitsWhileForkReplays(t *testing.T) {
	testenv.Long(t)
	for replays, stalls := range map[time.Duration]bool{time.Hour: true, 2 * time.Hour: false} {
		bubble.Run(t, replays.String(), func(t *testing.T) {
			c := newCluster(t, 0, nil, "a")
			c.start()
			a := c.nodes["a"]
			a.mustSet("key")
			runner := drill.New(drill.Options{
				Cluster: "c", Group: "default", FS: c.disks["a"], Dir: "data", Store: a.group.Store, Host: soleActive{},
				Alarms: a.group.Alarms, Events: a.events, Logger: slog.New(slog.DiscardHandler),
				Open: func(drill.Sandbox) (drill.ForkedNode, error) {
					c.stop("a") // hours pass faster
					return replayingFork{opened: time.Now(), replays: replays}, nil
				},
			})
			r, _ := runner.Drill(t.Context(), false, func(string) {})
			if r.Took < replays.Seconds() || strings.Contains(r.Error, "no progress") != stalls {
				t.Errorf("%+v", r)
			}
		})
	}
}

type soleActive struct{ drill.Group }

func (soleActive) Active() bool              { return true }
func (soleActive) RemoteEpochHolder() string { return "" }
