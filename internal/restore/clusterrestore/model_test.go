package clusterrestore

import (
	"testing"

	"repld/internal/restore/rules"
	"repld/wal"
)

// machine is a data node in the model. Writes are numbered from 1.
type machine struct {
	folder   int // that it takes for the archive
	hasData  bool
	log      wal.LSN
	tookPart bool
	basis    wal.LSN
	// owed is the last write that it has moved aside without consent.
	owed wal.LSN
}

// site is a group whose first machine restores it to the end of its archive.
type site struct {
	machines [3]machine
	folders  [2]wal.LSN
	acked    wal.LSN
}

func basisAt(end wal.LSN) rules.Basis {
	return rules.Basis{Histories: []string{"OLD"}, End: wal.Position{Epoch: 1, LSN: end}}
}

// restore runs the command on a machine. A refusal changes nothing.
func (s site) restore(i int, giveUp ...string) site {
	m := &s.machines[i]
	end := s.folders[m.folder]
	lost, err := decide(facts{node: "self", giveUp: giveUp, unarchived: uint64(max(m.log, end) - end)})
	if err == nil {
		owed := max(m.owed, m.log)
		if giveUp != nil {
			owed = max(m.owed, m.log-wal.LSN(lost))
		}
		*m = machine{folder: m.folder, tookPart: true, basis: end, owed: owed}
	}
	return s
}

// next returns the results of all that can happen before the restored group serves.
func (s site) next() (all []site) {
	for i, m := range s.machines {
		emptied, written, replicated, archived := s, s, s, s
		emptied.machines[i] = machine{folder: m.folder, owed: m.owed}
		all = append(all, s.restore(i), s.restore(i, "self"), emptied)
		if !m.hasData {
			continue
		}
		written.acked = min(s.acked+1, 2)
		written.machines[i].log = written.acked
		replicated.machines[i].log = s.acked
		archived.folders[m.folder] = max(s.folders[m.folder], m.log)
		all = append(all, written, replicated, archived)
	}
	return all
}

// serves applies the rule as the handshakes do. It omits the look at the archive at the start,
// which can be outdated by then.
func (s site) serves() bool {
	for _, m := range s.machines {
		var presented rules.Basis
		if m.tookPart {
			presented = basisAt(m.basis)
		}
		if basisAt(s.machines[0].basis).Covers(presented, "a peer") != nil {
			return false
		}
	}
	return true
}

// R31: in any order of commands, writes by survivors and lost disks, and with a split archive, the
// copy serves only with all archived writes. Repeating the restore from the best archive succeeds.
func TestRestoreInAnyOrder(t *testing.T) {
	seen := map[site]bool{}
	var queue []site
	for folders := range 4 {
		queue = append(queue, site{machines: [3]machine{
			{hasData: true}, {hasData: true, folder: folders % 2}, {hasData: true, folder: folders / 2},
		}})
	}
	for ; len(queue) > 0; queue = queue[1:] {
		s := queue[0]
		if seen[s] {
			continue
		}
		seen[s] = true
		queue = append(queue, s.next()...)
		repaired := s
		repaired.folders[0] = max(s.folders[0], s.folders[1])
		for i, m := range s.machines {
			if s.serves() && s.machines[0].basis < max(m.owed, s.folders[m.folder]) {
				t.Fatalf("the copy serves without a write of machine %d: %+v", i, s)
			}
			repaired.machines[i].folder = 0
			repaired = repaired.restore(i, "self")
		}
		if !repaired.serves() {
			t.Fatalf("the remedy fails for %+v", s)
		}
	}
	t.Logf("%d states", len(seen))
}
