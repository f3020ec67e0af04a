package kv

import "repld/internal/base/membudget"

// minBorrowingBytes is the memory above which a command also uses that of the read cache.
const minBorrowingBytes = 4 << 20

// BorrowCache returns the part of the n bytes of a command's record or copies that counts as
// working memory. The rest takes the place of the read cache, which it may empty.
func (r *stateReader) BorrowCache(n int) int {
	if n <= minBorrowingBytes {
		return n
	}
	return r.loan.charge(r.s, n)
}

// BorrowCache is like that of a [ReadView].
func (t *Txn) BorrowCache(n int) int { return t.q.reader.BorrowCache(n) }

// cacheLoan is the memory that a large command takes from the read cache.
type cacheLoan struct {
	chargedShare float64 // 0 until the command is large
	// releaseAt is the charge at which the cache is emptied, because the command might otherwise be
	// refused. It is 0 afterwards.
	releaseAt int
}

// charge returns the part of a large command's n bytes that counts as working memory.
func (l *cacheLoan) charge(s *Store, n int) int {
	if l.chargedShare == 0 {
		u := s.o.Memory.Usage()
		l.chargedShare = chargedShare(u, s.readCache.Untouched())
		l.releaseAt = int(u.Working / 2)
	}
	charged := minBorrowingBytes + int(float64(n-minBorrowingBytes)*l.chargedShare)
	// A command that cannot fit in any case must not cost the other clients their cache.
	hopeless := int64(n) > 2*int64(l.releaseAt)+s.o.CacheBytes
	if l.releaseAt == 0 || charged < l.releaseAt || hopeless {
		return charged
	}
	s.readCache.Release()
	*l = cacheLoan{chargedShare: chargedShare(s.o.Memory.Usage(), s.readCache.Untouched())}
	return l.charge(s, n)
}

// chargedShare returns the share of a large command that counts as working memory. The rest takes
// the place of the untouched bytes of the cache. As each command is divided in the same proportion,
// all of them together cannot take more than those.
func chargedShare(u membudget.Usage, untouched int64) float64 {
	overcommitted := u.Reserve + u.Caches + u.Working - u.Total
	if u.Total == 0 || untouched <= overcommitted {
		return 1
	}
	return float64(u.Working) / float64(u.Working+untouched-overcommitted)
}
