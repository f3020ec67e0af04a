package salvage

import (
	"testing"
	"time"
)

// Over all states of the scan and all ages, no failure or delay lets the sweep take what a known
// restore needs, and nothing holds it up for longer than rows are retained.
// Rule: R36.
func TestSweepWaitsForScanAfterRestore(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	for bits := range 16 {
		for _, waited := range []time.Duration{0, archivePatience, retainedTime - 1, retainedTime} {
			s := archiveScan{wantedAt: now.Add(-waited), failed: bits&1 != 0, found: bits&2 != 0, done: bits&4 != 0}
			restored := bits&8 != 0
			needed := (restored || s.found) && !s.done && waited < retainedTime
			switch sweeps := s.allowsSweep(now, restored); {
			case sweeps && needed:
				t.Errorf("%+v, restored %t: it sweeps", s, restored)
			case !sweeps && !needed && (s.done || s.failed || waited > 0):
				t.Errorf("%+v, restored %t: it still waits", s, restored)
			}
		}
	}
}
