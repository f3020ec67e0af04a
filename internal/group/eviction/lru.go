package eviction

import (
	"bytes"
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"repld/internal/kv"
	"repld/internal/kv/cache"
	"repld/internal/redis/glob"
)

const (
	sampleSize = 1024
	// A sweep evicts between these shares of the keys. A smaller one is closer to exact LRU, but
	// reads more keys for each that it evicts.
	minSweepShare = 1.0 / 8
	maxSweepShare = 1.0 / 2
	// maxFruitlessSweeps is the number of sweeps after which any key goes, because clients use all
	// of them faster than a sweep reaches them.
	maxFruitlessSweeps = 4
	// emptySweepPause is the pause after a sweep that met no evictable key, in sweep durations.
	emptySweepPause = 10
)

// sweeper finds the least recently used keys. It sweeps over all evictable keys, again and again,
// and takes those that were last used at or before a threshold. The threshold is a quantile of a
// sample of the keys that the previous sweep has kept. Comparing neighbors instead would not work,
// because keys with similar names often have similar ages. The first sweep has no sample, and takes
// only the keys whose last use is unknown.
type sweeper struct {
	limit   Limit
	recency *cache.Recency

	// The following fields belong to the eviction job.
	running   bool
	began     time.Time
	threshold uint64
	ranges    []kv.KeyRange   // what is left of a sweep for allkeys-lru
	cursor    kv.ExpiryCursor // the same for volatile-lru
	sample    []uint64        // hashes of kept keys
	kept      int
	taken     int
	fruitless int // sweeps that have begun since the last eviction
	random    *rand.Rand
}

// trackRecency starts or ends the tracking of uses, as the limit requires. Only RunLimitUpdates
// calls it.
func (e *Evictor) trackRecency(l Limit) {
	s := e.sweeper.Load()
	var recency *cache.Recency
	switch {
	case !l.Policy.IsLRU() && s == nil:
		return
	case !l.Policy.IsLRU():
		s = nil
	case s != nil && e.recencyBytes(s.limit) >= e.recencyBytes(l):
		recency = s.recency
		recency.Tick() // orders the reads between two writes
	default:
		recency = cache.NewRecency(e.recencyBytes(l))
	}
	if recency != nil && (s == nil || !s.limit.Equal(l)) {
		s = &sweeper{limit: l, recency: recency, random: rand.New(rand.NewPCG(1, 1))}
	}
	_ = e.withState(func(st *kv.Store) error { // the next call tries again
		st.TrackRecency(recency)
		e.sweeper.Store(s)
		return nil
	})
}

// recencyBytes allows a slot for each 16 bytes of the limit, as far as the memory goes.
func (e *Evictor) recencyBytes(l Limit) int64 { return min(l.Bytes/2, e.o.RecencyBytes) }

// sweepAndEvict evicts the next keys of a sweep. If there is no evictable key, it returns false and
// how long to pause.
func (e *Evictor) sweepAndEvict(ctx context.Context, size kv.SizeStatus, scale int) (
	more bool, pause time.Duration, err error,
) {
	s := e.sweeper.Load()
	if s == nil || !s.limit.Equal(size.Limit) {
		return false, 0, errPostponed
	}
	var found []kv.EvictionCandidate
	err = e.withState(func(st *kv.Store) (err error) {
		found, err = s.next(st, size, scale)
		return err
	})
	before := e.evicted.Load()
	if err == nil && (len(found) > 0 || !s.running) {
		err = e.evict(ctx, size.Limit, found, "", s.isOld)
	}
	if e.evicted.Load() > before {
		s.fruitless = 0
		if s.threshold == math.MaxUint64 {
			s.threshold = 0
		}
	}
	// One empty sweep proves nothing, because it does not see the records in flight.
	if err != nil || s.running || s.kept+s.taken > 0 || s.fruitless < 2 {
		return err == nil, 0, err
	}
	s.fruitless = 1
	e.evicting = size.NearlyFull() // otherwise the target is out of reach
	return false, emptySweepPause * time.Since(s.began), nil
}

// next advances the sweep by one scan, and begins one if none is running.
func (s *sweeper) next(st *kv.Store, size kv.SizeStatus, scale int) (
	found []kv.EvictionCandidate, err error,
) {
	if !s.running {
		if err := s.begin(st, size); err != nil {
			return nil, err
		}
	}
	scan := newScan(size, s.cursor)
	scan.Keys *= scale
	scan.Rows *= scale
	scan.Take = s.takeOrSample
	if s.limit.Policy == kv.VolatileLRU {
		found, s.cursor, err = st.EvictionCandidates(scan)
		s.running = !s.cursor.AtEnd()
		return found, err
	}
	if len(s.ranges) > 0 {
		var next []byte
		if found, next, err = st.EvictionCandidatesIn(s.ranges[0], scan); err != nil {
			return nil, err
		}
		s.ranges[0].Lower = next
		if next == nil {
			s.ranges = s.ranges[1:]
		}
	}
	s.running = len(s.ranges) > 0
	return found, nil
}

func (s *sweeper) begin(st *kv.Store, size kv.SizeStatus) (err error) {
	if s.ranges, err = keyRanges(st, s.limit); err != nil {
		return err
	}
	s.threshold = s.quantile(float64(size.Excess()) / float64(size.Used()))
	if s.fruitless >= maxFruitlessSweeps {
		s.threshold = math.MaxUint64
	}
	s.fruitless++
	s.running = true
	s.began = time.Now()
	s.cursor = ""
	s.sample = s.sample[:0]
	s.kept, s.taken = 0, 0
	return nil
}

// quantile returns the time up to which a share of the sampled keys were last used.
func (s *sweeper) quantile(share float64) uint64 {
	if len(s.sample) == 0 {
		return 0
	}
	uses := make([]uint64, len(s.sample))
	for i, hash := range s.sample {
		uses[i] = s.recency.LastUse(hash)
	}
	slices.Sort(uses)
	return uses[int(min(max(share, minSweepShare), maxSweepShare)*float64(len(uses)))]
}

func (s *sweeper) isOld(row []byte) bool {
	return s.recency.LastUse(s.recency.Hash(row)) <= s.threshold
}

// takeOrSample reports whether to evict a key. It keeps a uniform sample of the others.
func (s *sweeper) takeOrSample(row []byte) bool {
	if s.isOld(row) {
		s.taken++
		return true
	}
	s.kept++
	if len(s.sample) < sampleSize {
		s.sample = append(s.sample, s.recency.Hash(row))
	} else if i := s.random.IntN(s.kept); i < sampleSize {
		s.sample[i] = s.recency.Hash(row)
	}
	return false
}

// keyRanges returns disjoint ranges that hold all keys that l selects, so that a sweep over a small
// cache does not read the other keys (R27).
func keyRanges(st *kv.Store, l Limit) (ranges []kv.KeyRange, err error) {
	prefixes := disjointPrefixes(l.Keys)
	for db := range kv.Databases {
		used, err := st.HasKeys(db)
		if err != nil {
			return nil, err
		}
		if !used || !l.SelectsDatabase(db) {
			continue
		}
		for _, p := range prefixes {
			ranges = append(ranges, kv.KeyRange{Database: db, Lower: p, Upper: kv.PrefixEnd(p)})
		}
	}
	return ranges, nil
}

// disjointPrefixes returns the literal prefixes of patterns, without those that another covers.
func disjointPrefixes(patterns []string) (disjoint [][]byte) {
	if len(patterns) == 0 {
		return [][]byte{nil}
	}
	var all [][]byte
	for _, p := range patterns {
		all = append(all, glob.LiteralPrefix([]byte(p)))
	}
	slices.SortFunc(all, bytes.Compare)
	for _, p := range all {
		if len(disjoint) == 0 || !bytes.HasPrefix(p, disjoint[len(disjoint)-1]) {
			disjoint = append(disjoint, p)
		}
	}
	return disjoint
}
