package group

import "repld/internal/operate/admin"

// fillResourceStatus fills in the use of the file system and the latency counters.
func (g *Group) fillResourceStatus(s *admin.NodeStatus) {
	if u, err := g.o.FS.GetDiskUsage(g.o.Dir); err == nil {
		s.DiskUsedBytes, s.DiskFreeBytes = int64(u.UsedBytes), int64(u.AvailBytes)
	}
	log := g.Log.Stats()
	s.Fsyncs = admin.Timing{Count: log.Syncs, Seconds: log.SyncTime.Seconds()}
	for _, phase := range g.phases.Stats() {
		if phase.Name != "reply" { // the other phases are measured once per frame
			s.Commits.Count = max(s.Commits.Count, phase.Count)
			s.Commits.Seconds += phase.Sum.Seconds()
		}
	}
}
