package kv

import (
	"encoding/json"
	"errors"
	"slices"

	"repld/internal/base/strictjson"
	"repld/internal/kv/cache"
	"repld/internal/kv/layout"
)

// EvictionPolicy is a value of Redis' maxmemory-policy. The zero value is like [VolatileTTL], but
// evicts nothing unless the limit lists keys or databases.
type EvictionPolicy string

// The eviction policies.
const (
	NoEviction  EvictionPolicy = "noeviction"
	VolatileTTL EvictionPolicy = "volatile-ttl"
	VolatileLRU EvictionPolicy = "volatile-lru"
	AllKeysLRU  EvictionPolicy = "allkeys-lru"
)

// IsLRU reports whether the least recently used keys go first.
func (p EvictionPolicy) IsLRU() bool { return p == VolatileLRU || p == AllKeysLRU }

// evicts is false for the policies of later releases.
func (p EvictionPolicy) evicts() bool { return p == VolatileTTL || p.IsLRU() }

// MaxMemory returns the maxmemory and maxmemory-policy that a client of a database is told. Queue
// libraries require noeviction, which is true of their keys if the limit selects only others.
func (l SizeLimit) MaxMemory(database int) (int64, EvictionPolicy) {
	allKeys := len(l.Keys) == 0 || slices.Contains(l.Keys, "*")
	switch {
	case l.Policy == "":
		return 0, NoEviction
	case allKeys && l.SelectsDatabase(database):
		return l.Bytes, l.Policy
	}
	return l.Bytes, NoEviction
}

// SelectsDatabase reports whether the list of databases allows evictions from one.
func (l SizeLimit) SelectsDatabase(database int) bool {
	return len(l.Databases) == 0 || slices.Contains(l.Databases, database)
}

func (l SizeLimit) withoutPolicy() SizeLimit {
	l.Policy = ""
	return l
}

// readPolicy returns the policy that was stored together with l. See
// [layout.EvictionPolicySetting].
func readPolicy(get getRowFunc, l SizeLimit) (EvictionPolicy, error) {
	b, ok, err := get(layout.SettingRow(layout.EvictionPolicySetting))
	if err != nil || !ok {
		return "", err
	}
	var stored SizeLimit
	understood := strictjson.Decode(layout.ScriptSource(b), &stored) == nil
	if !understood || !stored.withoutPolicy().Equal(l) {
		return "", nil
	}
	return stored.Policy, nil
}

func (t *Txn) storePolicy(l SizeLimit) error {
	if l.IsSet() && l.Policy != "" {
		text, err := json.Marshal(l)
		if err != nil {
			return t.fail(err)
		}
		return t.StoreSetting(layout.EvictionPolicySetting, string(text))
	}
	if _, stored, err := t.Setting(layout.EvictionPolicySetting); err != nil || !stored {
		return err
	}
	return t.DropSetting(layout.EvictionPolicySetting)
}

// minOvershoot lets a small cache absorb a burst of writes.
const minOvershoot = 32 << 20

// SetNothingToEvict records whether eviction has run out of keys. Until then, a limit with a policy
// admits writes somewhat beyond its size, because the clients of a cache do not expect -OOM.
func (q *Evaluator) SetNothingToEvict(yes bool) { q.size.nothingToEvict = yes }

func (s *evaluatorSize) refusesGrowth() bool {
	if s.Limit.Policy.evicts() && !s.nothingToEvict {
		return s.Used()-s.Limit.Bytes >= max(s.Limit.Bytes/4, minOvershoot)
	}
	return s.Full()
}

// TrackRecency makes reads and writes record their meta rows in r. nil ends that.
func (s *Store) TrackRecency(r *cache.Recency) { s.recency.Store(r) }

// touchChanged records the use of the keys that the record writes.
func (t *Txn) touchChanged() {
	r := t.q.s.recency.Load()
	if r == nil {
		return
	}
	for i := range t.changes {
		if c := &t.changes[i]; !c.deleted {
			r.Touch(c.row)
		}
	}
	r.Tick()
}

// KeyRange is the keys of a database from Lower up to, but not including, Upper (nil: all).
type KeyRange struct {
	Database     int
	Lower, Upper []byte
}

// scannedRowBytes is the size of a value that counts as one more row in [EvictionScan.Rows].
const scannedRowBytes = 512

// EvictionCandidatesIn is like [Store.EvictionCandidates], but goes through a range in the order of
// its keys, which need no TTL. next is the key at which to continue, or nil at the end.
func (s *Store) EvictionCandidatesIn(r KeyRange, o EvictionScan) (
	found []EvictionCandidate, next []byte, err error,
) {
	if err := s.drainBuffer(); err != nil {
		return nil, nil, err
	}
	mapping, err := s.currentMapping()
	if err != nil {
		return nil, nil, err
	}
	keyspace := mapping[r.Database]
	lower, upper, ok := RangeOptions{Lower: r.Lower, Upper: r.Upper}.bounds(keyspace)
	if !ok {
		return nil, nil, nil
	}
	head := len(layout.AppendKeyRow(nil, keyspace, nil))
	it := s.blockingReader().scan(rowRange{from: lower, to: upper}, head)
	defer func() { err = errors.Join(err, it.Close()) }()
	for it.Next() {
		if o.Rows <= 0 || o.Bytes <= 0 || len(found) == o.Keys {
			return found, slices.Clone(it.Name()), nil
		}
		o.Rows -= 1 + len(it.Value())/scannedRowBytes
		if !o.accepts(mapping, it.key) {
			continue
		}
		e, err := layout.DecodeMeta(it.Value())
		if err != nil {
			return nil, nil, err
		}
		c := EvictionCandidate{Row: slices.Clone(it.key), ExpireAt: e.ExpireAt}
		if c.Bytes, err = s.keyBytes(c.Row, o); err != nil {
			return nil, nil, err
		}
		found = append(found, c)
		o.Bytes -= c.Bytes
	}
	return found, nil, nil
}

// HasKeys reports whether a database has keys in the applied state.
func (s *Store) HasKeys(database int) (bool, error) {
	mapping, err := s.currentMapping()
	return err == nil && s.keys[mapping[database]].Load() > 0, err
}

// MarkUsed counts as a use of key for an LRU policy, which Exists does not.
func (t *Txn) MarkUsed(key []byte) { t.q.s.recency.Load().Touch(t.metaRow(key)) }
