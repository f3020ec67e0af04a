package salvage

import (
	"fmt"
	"sync"
	"time"

	"repld/internal/base/bytesize"
	"repld/internal/group/store"
	"repld/internal/operate/admin"
	"repld/wal"
)

// logRetention holds what [Service.NeededLog] cannot read from the disk.
type logRetention struct {
	sync.Mutex
	running  map[*job]store.SalvageNeed
	restored time.Time // the last restore that has left records in the archive
}

// NeededLog returns the log that running and pending salvages need. With an archive, a pending one
// needs only what is not archived yet.
func (sv *Service) NeededLog() (need store.SalvageNeed, ok bool) {
	need, until := sv.pendingNeed()
	ok = !until.IsZero()
	sv.logs.Lock()
	pending := ok || time.Since(sv.logs.restored) < retainedTime
	sv.logs.Unlock()
	if sv.o.Archive != nil {
		first, archives := sv.o.Archive.FirstNeededLSN()
		need.After = max(first, 1) - 1
		ok = pending && archives
	}
	sv.logs.Lock()
	defer sv.logs.Unlock()
	for _, running := range sv.logs.running {
		if !ok || running.After < need.After {
			need.After = running.After
		}
		need.Bytes = max(need.Bytes, running.Bytes)
		ok = true
	}
	return need, ok
}

// pendingNeed returns what the recent local suffixes need, and until when. That is zero if there
// are none that can still be salvaged.
func (sv *Service) pendingNeed() (need store.SalvageNeed, until time.Time) {
	saved, _ := wal.ListDiverged(sv.o.FS, sv.o.DivergedDir) // unlisted ones cannot be salvaged
	for _, d := range saved {
		trimmed := sv.o.Archive == nil && d.From.LSN < sv.o.Log.Start().LSN
		if trimmed || time.Since(d.Time) >= retainedTime {
			continue
		}
		if until.IsZero() {
			need.After = d.From.LSN // the list is ordered
		}
		need.Bytes += d.Bytes
		if end := d.Time.Add(retainedTime); end.After(until) {
			until = end
		}
	}
	return need, until
}

// PendingFork returns where the first recent local suffix has left the history. Its salvage needs
// the log from there on the active, even if this node no longer has that.
func (sv *Service) PendingFork() (wal.LSN, bool) {
	saved, _ := wal.ListDiverged(sv.o.FS, sv.o.DivergedDir) // unlisted ones cannot be salvaged
	for _, d := range saved {
		if time.Since(d.Time) < retainedTime {
			return d.From.LSN, true
		}
	}
	return 0, false
}

// LogStatus describes the log that a node without an archive keeps for salvage, or returns nil.
func (sv *Service) LogStatus() *admin.SalvageLog {
	if sv.o.Archive != nil {
		return nil
	}
	need, until := sv.pendingNeed()
	if until.IsZero() {
		return nil
	}
	return &admin.SalvageLog{Bytes: sv.logBytesAfter(need.After), Limit: sv.o.LogLimit(need), Until: until}
}

func (sv *Service) logBytesAfter(lsn wal.LSN) (n int64) {
	for _, s := range sv.o.Log.Segments() {
		if s.Last > lsn {
			n += s.Size
		}
	}
	return n
}

// keepLog keeps the log that the salvage reads, including its own writes, until release is called.
func (s *job) keepLog() (release func()) {
	s.logs.Lock()
	defer s.logs.Unlock()
	if s.logs.running == nil {
		s.logs.running = map[*job]store.SalvageNeed{}
	}
	s.logs.running[s] = store.SalvageNeed{After: s.suffix.fork.LSN, Bytes: s.suffix.bytes}
	return func() {
		s.logs.Lock()
		defer s.logs.Unlock()
		delete(s.logs.running, s)
	}
}

// checkLogLimit refuses a salvage whose own writes could remove the log that it needs.
func (s *job) checkLogLimit() error {
	if s.o.Archive != nil {
		return nil
	}
	need, _ := s.NeededLog()
	size, limit := s.logBytesAfter(s.suffix.fork.LSN)+s.selectedBytes, s.o.LogLimit(need)
	if size <= limit {
		return nil
	}
	return admin.RefusedErrorf("nothing was written: the log since the histories diverged could grow "+
		"to %s, but %s can keep only %s; free disk space or raise wal.retain there, or choose fewer "+
		"keys with --keys", bytesize.Format(size), s.o.Node, bytesize.Format(limit))
}

// explainTrimmed is the refusal of a salvage that cannot read the history since the fork.
func (s *job) explainTrimmed(cause error) error {
	remedy := "switch over to a node that still has that log, such as the one that was promoted then"
	if s.o.Archive != nil {
		remedy = "unless that log has expired, try again when the archive is reachable and up to date"
	}
	return &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf(
		"cannot detect conflicts: the log of %s starts after LSN %d, where the histories diverged (%v); "+
			"%s, or inspect the records with replctl diverged export",
		s.o.Node, s.suffix.fork.LSN, cause, remedy)}
}
