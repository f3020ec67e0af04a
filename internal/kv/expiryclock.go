package kv

import (
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"repld/wal"
)

// expiryClock makes expiry linearizable for clients: what one of them has read as expired never
// comes back.
//
// Readers see the applied state, where a key still has its old time to live while the write that
// renews it is being evaluated or replicated. Three rules keep them from calling that key expired:
//
//  1. A write is evaluated at a time no earlier than that of any read or write before it.
//  2. While a write is being evaluated, readers use its time: it may yet renew any key.
//  3. Until its record is applied, they use its time for the keys that it has renewed.
//
// No reader waits, and a record that cannot be committed delays the expiry of its own keys only.
//
// Readers take the lock only to advance the clock, about once per millisecond.
type expiryClock struct {
	latest   atomic.Int64 // the latest time given out, unix milliseconds
	renewals atomic.Pointer[renewalArray]
	keeper   atomic.Pointer[ExpiryKeeper] // nil until the epoch has one
	_        [40]byte                     // the rest changes with every write

	mu         sync.Mutex    // held to change latest, and to set evaluating
	evaluating atomic.Bool   // a write is being evaluated at latest
	limits     []expiryLimit // guarded by mu; oldest first
	// reread is set once the clock has been moved back. A waiting command may still bring a time
	// from before that, so the clock then advances no further than a new reading. Guarded by mu.
	reread func() time.Time
	now    func() time.Time // see Options.Now
}

// renewalArray holds the latest renewals. Views share it, so elements are never overwritten.
type renewalArray struct {
	list ttlRenewals
	used atomic.Int64
}

// after returns the renewals of the records after lsn.
func (a *renewalArray) after(lsn wal.LSN) ttlRenewals {
	if a == nil {
		return nil
	}
	list := a.list[:a.used.Load()]
	if len(list) == 0 || list[len(list)-1].lsn <= lsn {
		return nil
	}
	return list[sort.Search(len(list), func(i int) bool { return list[i].lsn > lsn }):]
}

// waitsOutStep decides whether the expiry clock, if it is ahead of the agreed time, stays where it
// is (R19). That keeps expired keys from returning, but costs others up to that much of their TTL.
//
// With an [ExpiryKeeper] it waits out a minute. A larger step corrects a wrong clock, and must save
// the keys that are not deleted yet. A standby and a new active have no keeper, and must not expire
// keys that the last active has kept.
func waitsOutStep(aheadMs int64, kept bool) bool {
	return aheadMs <= 100 || (kept && aheadMs <= 60_000)
}

// ttlRenewal records that a write may have extended the TTL of a key or of one of its fields.
type ttlRenewal struct {
	lsn wal.LSN
	at  int64  // when the record was evaluated, unix milliseconds
	key uint64 // hash of the key's name
}

// ttlRenewals are ordered by LSN, and therefore by time.
type ttlRenewals []ttlRenewal

// renewalsPerArray keeps allocations rare.
const renewalsPerArray = 512

// expiryCutoff returns the time of the oldest renewal of key, or limit if there is none before it.
func (list ttlRenewals) expiryCutoff(key []byte, limit int64) int64 {
	hash := xxhash.Sum64(key)
	for _, r := range list {
		if r.at >= limit {
			break
		}
		if r.key == hash {
			return r.at
		}
	}
	return limit
}

// expired reports whether the entry of key has expired at now and was not renewed in time.
func (list ttlRenewals) expired(key []byte, e *Entry, now int64) bool {
	return e.Expired(now) && e.Expired(list.expiryCutoff(key, e.ExpireAt))
}

// isBehind reports whether the clock should move to now.
func (c *expiryClock) isBehind(now int64) bool {
	latest := c.latest.Load()
	steppedBack := now < latest && !waitsOutStep(latest-now, c.isKept())
	return (now > latest || steppedBack) && !c.evaluating.Load()
}

// advanceLocked moves the clock to now, if it may.
func (c *expiryClock) advanceLocked(now int64) {
	if c.reread != nil && now > c.latest.Load() {
		now = min(now, c.reread().UnixMilli())
	}
	switch {
	case !c.isBehind(now):
	case now > c.latest.Load():
		c.latest.Store(c.limitLocked(now))
	case c.now != nil && c.isBehind(c.now().UnixMilli()): // the command may only have waited
		c.rewindLocked(c.now, c.latest.Load())
	}
}

// endWrite ends an evaluation whose record, lsn, has renewed keys.
func (c *expiryClock) endWrite(lsn, applied wal.LSN, keys []uint64) {
	if len(keys) > 0 {
		a := c.renewals.Load()
		if a == nil || int(a.used.Load())+len(keys) > len(a.list) {
			pending := a.after(applied)
			a = &renewalArray{list: make(ttlRenewals, 2*len(pending)+max(len(keys), renewalsPerArray))}
			a.used.Store(int64(copy(a.list, pending)))
			c.renewals.Store(a)
		}
		free := a.list[a.used.Load():]
		for i, key := range keys {
			free[i] = ttlRenewal{lsn: lsn, at: c.latest.Load(), key: key}
		}
		a.used.Add(int64(len(keys)))
	}
	c.evaluating.Store(false) // only now may the clock pass the time of these renewals
}

// reset drops the renewals of earlier epochs, whose records are either applied or discarded, and
// their keeper.
func (c *expiryClock) reset() {
	c.renewals.Store(nil)
	c.keeper.Store(nil)
}

// LinearizeExpiry orders the view with the reads and writes of other clients; see expiryClock. It
// must be called before the first read, and may change Now.
func (v *ReadView) LinearizeExpiry() {
	c := &v.s.clock
	if c.isBehind(v.nowMs) {
		c.mu.Lock()
		c.advanceLocked(v.nowMs)
		c.mu.Unlock()
	}
	v.nowMs = c.latest.Load() // first, so that the renewals include all those of an earlier time
	v.now, v.renewals = time.UnixMilli(v.nowMs), c.renewals.Load().after(v.s.Applied().LSN)
}

// LinearizeExpiry orders the write with the reads and writes of other clients; see expiryClock. It
// must be called before the first read. It returns the new value of Now in unix milliseconds.
func (t *Txn) LinearizeExpiry() int64 {
	c := &t.q.s.clock
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advanceLocked(t.nowMs)
	c.evaluating.Store(true)
	t.nowMs, t.linearized = c.latest.Load(), true
	t.now = time.UnixMilli(t.nowMs)
	return t.nowMs
}

// ExpiryCutoff implements View.
func (v *ReadView) ExpiryCutoff(key []byte) int64 { return v.renewals.expiryCutoff(key, v.nowMs) }

// ExpiryCutoff implements View.
func (t *Txn) ExpiryCutoff([]byte) int64 { return t.nowMs }

// recordTTLRenewal records that this write may extend the TTL of e, the entry of key.
func (t *Txn) recordTTLRenewal(key []byte, e *Entry) {
	if t.linearized && (e.ExpireAt != 0 || e.FieldExpireAt != 0) {
		t.renewed = append(t.renewed, xxhash.Sum64(key))
	}
}

// releaseExpiryClock lets the expiry clock advance again.
func (t *Txn) releaseExpiryClock(lsn wal.LSN, renewed []uint64) {
	if t.linearized {
		t.q.s.clock.endWrite(lsn, t.q.s.Applied().LSN, renewed)
		t.linearized, t.renewed = false, t.renewed[:0]
	}
}
