package kv

import (
	"slices"
	"sync"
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
type expiryClock struct {
	mu         sync.Mutex
	latest     int64       // the latest time given out, unix milliseconds
	evaluating bool        // a write is being evaluated at latest
	renewals   ttlRenewals // views share the array, so elements are never overwritten
}

// maxClockStep is the largest backward step of the wall clock, in milliseconds, that the expiry
// clock waits out. It follows a larger one, so that a clock once set far ahead does not stop
// expiry.
const maxClockStep = 60_000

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

// advanceLocked moves the clock to now, if it may, and drops the renewals that are applied.
func (c *expiryClock) advanceLocked(now int64, applied wal.LSN) {
	if !c.evaluating && (now > c.latest || now < c.latest-maxClockStep) {
		c.latest = now
	}
	for len(c.renewals) > 0 && c.renewals[0].lsn <= applied {
		c.renewals = c.renewals[1:]
	}
}

// endWrite ends an evaluation whose record, lsn, has renewed keys.
func (c *expiryClock) endWrite(lsn wal.LSN, keys []uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.evaluating = false
	if len(c.renewals)+len(keys) > cap(c.renewals) {
		c.renewals = slices.Grow(c.renewals, max(len(keys), renewalsPerArray))
	}
	for _, key := range keys {
		c.renewals = append(c.renewals, ttlRenewal{lsn: lsn, at: c.latest, key: key})
	}
}

// reset drops the renewals of earlier epochs, whose records are either applied or discarded.
func (c *expiryClock) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.renewals = nil
}

// LinearizeExpiry orders the view with the reads and writes of other clients; see expiryClock. It
// must be called before the first read, and may change Now.
func (v *ReadView) LinearizeExpiry() {
	c := &v.s.clock
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advanceLocked(v.nowMs, v.s.Applied().LSN)
	v.now, v.nowMs, v.renewals = time.UnixMilli(c.latest), c.latest, c.renewals
}

// LinearizeExpiry orders the write with the reads and writes of other clients; see expiryClock. It
// must be called before the first read. It returns the new value of Now in unix milliseconds.
func (t *Txn) LinearizeExpiry() int64 {
	c := &t.q.s.clock
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advanceLocked(t.nowMs, t.q.s.Applied().LSN)
	c.evaluating, t.linearized = true, true
	t.now, t.nowMs = time.UnixMilli(c.latest), c.latest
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
		t.q.s.clock.endWrite(lsn, renewed)
		t.linearized, t.renewed = false, t.renewed[:0]
	}
}
