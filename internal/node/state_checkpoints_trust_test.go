//go:build integration

package node

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/snapshot"
	"repld/test/support/bubble"
)

func TestWrongStateHasNoCheckpoints(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startThreeNodes(t, nil)
		a := c.nodes["a"]
		a.mustSet("key")
		c.waitSettled("a")
		c.stop("b")
		c.tamperRow("b", "\x01key", "\x00\x00planted")
		c.start("b")
		a.mustSet("connected")
		c.waitSettled("a")
		b := c.nodes["b"]
		a.checkpoint(t)
		b.checkpoint(t)
		_, err := a.verify(t, admin.VerifyRequest{})
		requireNoError(t, err)
		_, err = admin.Checkpoints.Run(t.Context(), b.api(), admin.CheckpointsRequest{Create: true}, ignore)
		right, wrong := len(a.group.Store.Ring.List()), len(b.group.Store.Ring.List())
		if !refused(err) || right != 1 || wrong != 0 {
			t.Fatalf("the right copy has %d checkpoints, and the wrong one %d: %v", right, wrong, err)
		}
		b.reseed(t, admin.ReseedRequest{})
		b.checkpoint(t)
	})
}

func TestStateRebuiltAtStartLosesCheckpoints(t *testing.T) {
	for _, damaged := range []string{"file list", "keys"} {
		bubble.Run(t, damaged, func(t *testing.T) {
			c := newCluster(t, 0, nil, "a")
			c.start()
			a := c.nodes["a"]
			a.fillKeys(0, 120)
			a.checkpoint(t)
			if damaged == "keys" {
				requireNoError(t, a.group.Store.MarkStateSuspect(errors.New("a read failed")))
			}
			c.stop("a")
			for _, table := range filesOf(t, c.disks["a"], stateDir, ".sst") {
				if damaged == "keys" {
					corruptFile(t, c.disks["a"], table, 20_000)
				} else {
					requireNoError(t, c.disks["a"].Remove(table))
				}
			}
			c.start()
			c.nodes["a"].mustSet("rebuilt")
			if kept := c.nodes["a"].group.Store.Ring.List(); len(kept) != 0 {
				t.Errorf("kept %+v", kept)
			}
		})
	}
}

// Wherever the power fails during a reseed, the new state has no checkpoint of the old one.
func TestReseedCrashLeavesNoOldCheckpoint(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil, "a", "b")
		disk := newCrashRecorder()
		c.disks["b"] = disk
		c.start()
		c.promote("a")
		c.nodes["a"].mustSet("key")
		c.waitSettled("a")
		c.nodes["b"].checkpoint(t)
		disk.setRecording(true)
		c.nodes["b"].reseed(t, admin.ReseedRequest{})
		cuts := disk.setRecording(false)
		c.stop("b")
		replaced := 0
		for _, at := range cuts {
			c.disks["b"] = at.left
			n, err := Open(c.options("b"))
			requireNoError(t, err)
			if fileExists(t, at.left, stateDir+"/"+snapshot.ManifestName) {
				replaced++
				if len(n.group.Store.Ring.List()) != 0 {
					t.Errorf("power cut before %s: the checkpoint is left", at.before)
				}
			}
			requireNoError(t, n.Close())
		}
		if replaced == 0 {
			t.Error("no power cut followed the replacement")
		}
	})
}

// Pacing would take simulated time.
func TestRequestedCheckpointIsNotPaced(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 0, nil, "a")
		c.start()
		a := c.nodes["a"]
		a.mustSet("serving")
		for _, noDigest := range []bool{true, false} {
			a.fill(1 << 20)
			if !noDigest {
				a.group.Store.RequestDigests() // the paced digest of the first must give way
			}
			began := time.Now()
			req := admin.CheckpointsRequest{Create: true, NoDigest: noDigest}
			r, err := admin.Checkpoints.Run(t.Context(), a.api(), req, ignore)
			requireNoError(t, err)
			if took := time.Since(began); took > 10*time.Millisecond || (r.Checkpoints[0].Digest == 0) != noDigest {
				t.Errorf("%+v took %v: %+v", req, took, r)
			}
		}
		until(t, func() error {
			all := a.group.Store.Ring.List()
			if i := slices.IndexFunc(all, func(c snapshot.Checkpoint) bool { return c.Digest == 0 }); i >= 0 {
				return fmt.Errorf("checkpoint %d has no digest", i)
			}
			return nil
		})
	})
}
