package repair

import (
	"testing"

	"repld/wal"
)

// The modeled log has three full segments of two records, and an intact current one.
const modelRecords = 7

type logModel struct {
	holes                    uint // bit n: record n is damaged
	start, applied, archived wal.LSN
}

func (m logModel) damaged(lsn wal.LSN) bool { return m.holes>>lsn&1 != 0 }

// successors returns what one step of the applier, the archiver or the scrubber makes of m.
func (m logModel) successors(t *testing.T) (all []logModel) {
	if next := m; m.applied < modelRecords {
		next.applied++
		all = append(all, next)
	}
	blocked := m.damaged(m.archived + 1)
	if next := m; m.archived < modelRecords && !blocked {
		next.archived++
		all = append(all, next)
	}
	for last := m.start + 2; last < modelRecords; last += 2 {
		h := unfilledHole{first: last - 1, last: last, applied: m.applied, unarchived: m.archived + 1}
		if blocked {
			h.blockedAt = m.archived + 1
		}
		if h.reasonToKeep() == "" {
			t.Fatalf("%+v: the peers got no time", m)
		}
		h.overdue = true
		if (!m.damaged(last-1) && !m.damaged(last)) || h.reasonToKeep() != "" {
			continue
		}
		if m.applied < last || m.archived < last-2 || (m.archived < last && !blocked) {
			t.Fatalf("%+v: records up to %d are removed while they can be used", m, last)
		}
		all = append(all, logModel{holes: m.holes, start: last, applied: m.applied, archived: max(m.archived, last)})
	}
	return all
}

// For all holes and all orders of events, no usable record goes, and no hole stays (R8).
func TestQuarantineLosesNothingUsableAndEnds(t *testing.T) {
	var pending []logModel
	for holes := uint(0); holes < 1<<modelRecords; holes += 2 {
		for archived := range wal.LSN(modelRecords) {
			pending = append(pending, logModel{holes: holes, archived: archived})
		}
	}
	for seen := map[logModel]bool{}; len(pending) > 0; pending = pending[1:] {
		m := pending[0]
		if seen[m] {
			continue
		}
		seen[m] = true
		next := m.successors(t)
		if len(next) == 0 && (m.archived < modelRecords || m.holes>>(m.start+1) != 0) {
			t.Fatalf("stuck at %+v", m)
		}
		pending = append(pending, next...)
	}
}
