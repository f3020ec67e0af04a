package membudget

import (
	"math"
	"sync/atomic"
)

// QuotaKind is a use of memory that belongs to no connection, so no eviction could free it.
type QuotaKind uint8

// The kinds of quotas.
const (
	TrackedKeys    QuotaKind = iota // of client-side caching
	MessageBacklog                  // published messages that are kept for standbys
	quotaKindCount
)

// share returns the bytes of total for all quotas of the kind.
func (k QuotaKind) share(total int64) int64 {
	if k == MessageBacklog {
		return total / 8
	}
	return total / 32
}

// quotaPool sums the quotas of one kind that are not empty. Each group has one.
type quotaPool struct{ bytes, holders atomic.Int64 }

// Quota is a charge whose owner never waits, but drops entries to stay within [Quota.Limit]. One
// goroutine at a time may use it. The zero value has no limit.
type Quota struct {
	charge Charge
	pool   *quotaPool
	budget *Budget
	kind   QuotaKind
}

// NewQuota returns an empty quota.
func (b *Budget) NewQuota(k QuotaKind) Quota {
	if b == nil {
		return Quota{}
	}
	return Quota{b.Open(nil).NewCharge(Retained), &b.pools[k], b, k}
}

// Limit returns the bytes that the owner may hold now: what the others of its kind leave, but at
// least an equal part.
func (q *Quota) Limit() int {
	if q.pool == nil {
		return math.MaxInt
	}
	own := q.charge.bytes
	others := q.pool.holders.Load() - min(own, 1)
	share := q.kind.share(q.budget.Total())
	return int(max(share-(q.pool.bytes.Load()-own), share/(others+1)))
}

// Set records that n bytes are held.
func (q *Quota) Set(n int) {
	before := q.charge.bytes
	q.charge.Set(n)
	if now := q.charge.bytes; now != before {
		q.pool.bytes.Add(now - before)
		q.pool.holders.Add(min(now, 1) - min(before, 1))
	}
}
