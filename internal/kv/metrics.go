package kv

import "repld/wal"

// Metrics holds statistics for status and monitoring. Counters start at zero on Open.
type Metrics struct {
	Applied wal.Position
	// In all databases, including expired or flushed keys that await removal.
	Keys             int64
	Records          uint64 // records applied
	Commits          uint64 // Pebble commits that applied them
	BackgroundErrors uint64
	DiskBytes        uint64 // total size of the state's files
	TableBytes       int64  // size of the tables in use
	MemTableBytes    uint64
	CacheBytes       int64
	CacheHits        int64
	CacheMisses      int64
	Flushes          int64
	Compactions      int64
	CompactionDebt   uint64 // estimated bytes that compactions have yet to write
	L0Sublevels      int32  // level 0 files that a read may have to search
	WriteStalls      uint64 // commits that had to wait for a flush
	SkippedRows      uint64 // deleted or overwritten rows that scans have stepped over
	Snapshots        int
	Misses           uint64 // nonblocking evaluations that needed the disk
	BlockingRecords  uint64 // records that reached MaxRestarts
}

// Metrics returns the current statistics. After Close, those that come from Pebble are zero.
func (s *Store) Metrics() Metrics {
	m := Metrics{Applied: s.Applied(), BackgroundErrors: s.health.errorCount()}
	for _, n := range s.keyCounts() {
		m.Keys += n
	}
	m.Records, m.Commits = s.records.Load(), s.commits.Load()
	m.Misses, m.BlockingRecords = s.misses.Load(), s.blockingRecords.Load()
	m.WriteStalls, m.SkippedRows = s.health.stalls.Load(), s.skippedRows.Load()
	if s.acquire() != nil {
		return m
	}
	defer s.release()
	p := engineOf(s).db.Metrics()
	m.DiskBytes, m.TableBytes = p.DiskSpaceUsage(), p.Total().TablesSize
	m.MemTableBytes = p.MemTable.Size
	m.CacheBytes, m.CacheHits, m.CacheMisses = p.BlockCache.Size, p.BlockCache.Hits, p.BlockCache.Misses
	m.Flushes, m.Compactions = p.Flush.Count, p.Compact.Count
	m.CompactionDebt = p.Compact.EstimatedDebt
	m.L0Sublevels = p.Levels[0].Sublevels
	m.Snapshots = p.Snapshots.Count
	return m
}

// Sublevels returns the number of tables in L0 that a read may have to search. It asks Pebble only
// after the tables have changed.
func (s *Store) Sublevels() int {
	n := s.sublevels.Load() // the number plus 1, or 0 if it is not known
	if n == 0 && s.sublevels.CompareAndSwap(0, -1) {
		n = s.Metrics().L0Sublevels + 1
		s.sublevels.CompareAndSwap(-1, n)
	} else if n <= 0 {
		n = s.Metrics().L0Sublevels + 1
	}
	return int(n - 1)
}
