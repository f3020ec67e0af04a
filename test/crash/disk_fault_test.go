//go:build integration

package crash

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"repld/internal/kv"
	"repld/internal/node"
	"repld/test/support/faultfs"
)

// diskFault is a fault injected under a running node.
type diskFault struct {
	name   string
	rule   faultfs.Rule
	silent bool // the disk falsely reports success, so the node may refuse to restart
}

func onWrite(pattern string, f faultfs.Fault) faultfs.Rule {
	return faultfs.Rule{Ops: []faultfs.Kind{faultfs.OpWrite}, Path: pattern, Times: 1, Fault: f}
}

func onSync(pattern string, f faultfs.Fault) faultfs.Rule {
	return faultfs.Rule{Ops: []faultfs.Kind{faultfs.OpSync}, Path: pattern, Times: 1, Fault: f}
}

var troubles = []diskFault{
	{"log write is short and says nothing (D3)", onWrite("wal/*.seg", faultfs.Short(100, nil)), false},
	{"log write is short with an error (D3)", onWrite("wal/*.seg", faultfs.Short(100, syscall.EINTR)), false},
	{"log sync fails and drops the pages (D4)", onSync("wal/*.seg", faultfs.DropPages(syscall.EIO)), false},
	{"segment preparation fails and drops the pages (D4)", onSync("wal/*.tmp", faultfs.DropPages(syscall.EIO)), false},
	{"log directory cannot be synced (D18)", onSync("wal", faultfs.Fail(syscall.EIO)), false},
	{"log write fails (D18)", onWrite("wal/*.seg", faultfs.Fail(syscall.EROFS)), false},
	{"state directory cannot be synced (D7, D18)", onSync("default/state", faultfs.Fail(syscall.EIO)), false},
	{"table write fails once (D6)", onWrite("*.sst", faultfs.Fail(syscall.EIO)), false},
	{"table sync drops the pages once (D4, D6)", onSync("*.sst", faultfs.DropPages(syscall.EIO)), false},
	{"log write goes elsewhere (D13)", onWrite("wal/*.seg", faultfs.Misdirect(4096)), true},
	{"log write goes to another segment (D13)", onWrite("wal/*.seg", faultfs.MisdirectTo("data/groups/default/wal/00000000000000000002.seg")), true},
	{"log write is lost and reported as done (D14)", onWrite("wal/*.seg", faultfs.Lost()), true},
	{"log write is cut and reported as done (D14)", onWrite("wal/*.seg", faultfs.Cut(77)), true},
	{"bit flips on its way to the log (D8)", onWrite("wal/*.seg", faultfs.FlipBit(1234)), true},
	{"bit flips on its way to a table (D10)", onWrite("*.sst", faultfs.FlipBit(12345)), true},
}

// TestDiskFaults injects each kind of fault once during writes. The node must continue, or exit in
// time with the reason. After a restart it must have all acked writes or, if the fault was silent,
// refuse to start and name the damage. It must never return wrong data (N1 to N5, R10, R12).
func TestDiskFaults(t *testing.T) {
	for _, x := range troubles {
		t.Run(x.name, func(t *testing.T) {
			t.Parallel()
			s := newSolo(t)
			faults := faultfs.New(s.disk, 1)
			s.host.fs = faults
			s.start()
			s.write(8, 0)
			rule := faults.Add(x.rule)
			for i := 0; i < 400 && (rule.Hits() == 0 || i%25 != 0); i++ {
				if err := put(s.host, s.model, keyName(i%keys)); err != nil {
					s.expectExit()
					break
				}
			}
			if rule.Hits() == 0 {
				t.Fatal("the fault was not met")
			}
			rule.Stop()
			now := s.disk.Clock().Now()
			cut := s.disk.Crash(now, faultfs.Nothing())
			stopped := s.host.stop()
			s.checkRestart("after the end of the process", x, now, s.disk.Crash(s.disk.Clock().Now(), faultfs.Everything()))
			s.checkRestart("after a power cut", x, now, cut)
			t.Logf("run ended with: %v", stopped)
		})
	}
}

// expectExit checks that the node exits by itself within its time limit (R12).
func (s *solo) expectExit() {
	s.Helper()
	select {
	case <-s.host.ended:
	case <-time.After(waitTimeout):
		s.Error("the node goes on although it cannot write")
	}
}

// checkRestart starts a node on the resulting disk image.
func (s *solo) checkRestart(when string, x diskFault, now int, disk *faultfs.Disk) {
	s.Helper()
	err := s.checkRecovery(now, disk)
	var lie *wrongDataError
	switch {
	case err == nil:
	case errors.As(err, &lie) || !x.silent:
		s.Errorf("%s: %v%s", when, err, saveImage(disk))
	case !strings.Contains(err.Error(), "damaged"):
		s.Errorf("%s the refusal does not say what is damaged: %v", when, err)
	default:
		s.Logf("%s: refused: %v", when, err)
	}
}

// TestDirSyncAtStart fails each sync of the state directory during startup. The node must refuse to
// start or exit, with the reason (D7, D18, R10).
// Faults: D7, D18 (each sync of the state's directory fails)
func TestDirSyncAtStart(t *testing.T) {
	s := newSolo(t)
	s.start()
	s.write(8, 0)
	s.must(s.host.stop())
	now := s.disk.Clock().Now()
	for nth := 0; ; nth++ {
		image := s.disk.Crash(now, faultfs.Everything())
		faults := faultfs.New(image, 1)
		rule := faults.Add(faultfs.Rule{Ops: []faultfs.Kind{faultfs.OpSync}, Path: "default/state", After: nth, Times: 1, Fault: faultfs.Fail(syscall.EIO)})
		err := s.checkRecoveryOn(now, faults)
		if rule.Hits() == 0 {
			if nth == 0 {
				t.Error("the directory was never synced")
			}
			return
		}
		if err == nil || !errors.Is(err, syscall.EIO) {
			t.Errorf("sync %d failed, and the node said: %v", nth, err)
		}
		if errors.Is(err, kv.ErrFailed) && !errors.Is(err, node.ErrShutdownIncomplete) {
			t.Errorf("sync %d left Pebble open, and the node would be opened again: %v", nth, err)
		}
		if err := s.checkRecovery(now, image.Crash(image.Clock().Now(), faultfs.Nothing())); err != nil {
			t.Errorf("after the failure of sync %d: %v", nth, err)
		}
	}
}

// TestFull fills the disk. The node must stop accepting writes, exit, and have all acked writes
// once space is available again (D5, D6).
// Faults: D5, D6 (a disk of limited size)
func TestFull(t *testing.T) {
	for _, room := range []int64{0, 1 << 10, 20 << 10, 60 << 10} {
		t.Run(fmt.Sprint(room), func(t *testing.T) {
			t.Parallel()
			s := newSolo(t)
			s.start()
			s.write(8, 0)
			s.disk.SetCapacity(s.disk.Used() + room)
			var failed error
			for i := 0; i < 2000 && failed == nil; i++ {
				failed = put(s.host, s.model, keyName(i%keys))
			}
			if failed == nil {
				t.Error("writes go on without room")
			}
			s.expectExit()
			now := s.disk.Clock().Now()
			s.disk.SetCapacity(0) // lets pending retries finish
			t.Logf("write: %v; run: %v", failed, s.host.stop())
			for _, p := range []faultfs.Policy{faultfs.Nothing(), faultfs.Everything()} {
				if err := s.checkRecovery(now, s.disk.Crash(now, p)); err != nil {
					t.Errorf("%s: %v", p, err)
				}
			}
		})
	}
}

// TestStale returns stale blocks to a starting node, which must detect them or be unaffected (D15).
// Faults: D15 (old blocks given to a reader)
func TestStale(t *testing.T) {
	s := newSolo(t)
	s.start()
	s.write(40, 0)
	s.must(s.host.stop())
	now := s.disk.Clock().Now()
	for nth := range 30 {
		for _, path := range []string{"wal/*.seg", "default/epoch", "*.sst", "MANIFEST-*"} {
			faults := faultfs.New(s.disk.Copy(), 1)
			faults.Add(faultfs.Rule{Ops: []faultfs.Kind{faultfs.OpRead}, Path: path, After: nth, Times: 1, Fault: faultfs.Stale()})
			err := s.checkRecoveryOn(now, faults)
			var lie *wrongDataError
			if errors.As(err, &lie) {
				t.Errorf("read %d of %s: %v", nth, path, err)
			}
		}
	}
}

// TestSkippedSyncsAreDetected validates the harness: a node whose syncs do nothing must be found to
// lose data.
func TestSkippedSyncsAreDetected(t *testing.T) {
	for _, pattern := range []string{"wal/*.seg", "wal", "default/epoch", "*.sst", "default", "data", "MANIFEST-*"} {
		t.Run(strings.ReplaceAll(pattern, "/", " "), func(t *testing.T) {
			t.Parallel()
			s := newSolo(t)
			faults := faultfs.New(s.disk, 1)
			faults.Add(faultfs.Rule{Ops: []faultfs.Kind{faultfs.OpSync}, Path: pattern, Fault: faultfs.Lost()})
			s.host.fs = faults
			s.runWorkload()
			var found error
			for _, c := range cases(s.disk, s.disk.Clock().Now()) {
				if found = s.checkRecovery(c.at, s.disk.Crash(c.at, c.policy)); found != nil {
					t.Logf("%v: %v", c, found)
					return
				}
			}
			t.Error("nothing was found missing")
		})
	}
}
