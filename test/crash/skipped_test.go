//go:build integration

package crash

import (
	"errors"
	"slices"
	"testing"
	"time"

	"repld/internal/node"
	"repld/test/support/faultfs"
	"repld/wal"
)

// TestDamageInSkippedSegments damages the oldest segment of a single node, and cuts the power at
// each operation while the node starts, serves and quarantines that segment (R1, R8).
// Faults: D8, P2 (a bit flipped in a segment that a start skips, and then a power cut)
func TestDamageInSkippedSegments(t *testing.T) {
	const logDir = "data/groups/default/wal"
	s := newSolo(t)
	s.host.tune = func(o *node.Options) { o.WAL.Retain, o.WAL.RepairWait = 1<<30, time.Millisecond }
	s.start()
	for !slices.Contains(s.disk.Files(), logDir+"/00000000000000000004.seg") {
		s.writePipelined(3, 16)
	}
	s.must(s.host.stop())

	f, err := s.disk.OpenReadWrite(logDir+"/00000000000000000001.seg", "")
	s.must(err)
	_, err = f.WriteAt([]byte("bit rot"), 600)
	s.must(errors.Join(err, f.Sync(), f.Close()))
	damagedAt := s.disk.Clock().Now()
	verifyLog := func() error {
		report, err := wal.Verify(s.disk, logDir, wal.VerifyOptions{})
		return errors.Join(append(report.Problems, err)...)
	}
	if verifyLog() == nil {
		t.Fatal("the log is not damaged")
	}
	s.start()
	s.write(3, 0)
	s.must(until(verifyLog))
	s.must(s.host.stop())

	later := slices.DeleteFunc(cases(s.disk, s.disk.Clock().Now()), func(c crashCase) bool { return c.at < damagedAt })
	run(t, later, budget(t, 3), func(c crashCase) error { return s.checkRecovery(c.at, s.disk.Crash(c.at, c.policy)) })
	s.must(s.checkRecovery(s.disk.Clock().Now(), s.disk.Crash(s.disk.Clock().Now(), faultfs.Everything())))
}
