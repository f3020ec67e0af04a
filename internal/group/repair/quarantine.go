package repair

import "repld/wal"

// unfilledHole holds what decides about a damaged segment that no peer has repaired. The archiver
// and a rejoining node cannot get past a hole, so the log must in the end begin after it (R8).
type unfilledHole struct {
	overdue     bool    // the peers have had their time
	first, last wal.LSN // of the segment
	applied     wal.LSN // by the state

	unarchived wal.LSN // the first record that this node may have to archive; 0 if none
	blockedAt  wal.LSN // where damage stops the archiver; 0 if none does, as in an outage
}

// reasonToKeep says why the log up to h.last must not be quarantined yet, or returns "".
func (h unfilledHole) reasonToKeep() string {
	blocksArchiver := h.first <= h.blockedAt && h.blockedAt <= h.last
	switch {
	case !h.overdue:
		return "the repair is retried"
	case h.applied <= h.last:
		return "the segment is still in use: reseed this node, or without peers take a backup before it restarts"
	case h.unarchived != 0 && h.unarchived <= h.last && !blocksArchiver:
		return "the segment is removed once its intact records are archived"
	}
	return ""
}
