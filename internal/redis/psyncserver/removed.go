package psyncserver

import (
	"bytes"
	"errors"
	"slices"

	"repld/internal/collection"
	"repld/internal/kv"
)

// estimateFlushedBytes returns about how much data of the earlier state the flushes have removed.
func (t *changeSet) estimateFlushedBytes(was kv.View) (total int64, err error) {
	for db := range kv.Databases {
		continues := func(d databaseChanges) bool { return d.prevDB == db }
		if slices.ContainsFunc(t.databases[:], continues) {
			continue
		}
		size, err := estimateDatabaseBytes(was, db)
		if err != nil {
			return 0, err
		}
		total += size
	}
	return total, nil
}

// estimateDatabaseBytes extrapolates from the first keys.
func estimateDatabaseBytes(v kv.View, db int) (int64, error) {
	const samples = 100
	v.SelectDB(db)
	count, err := v.Len()
	if err != nil {
		return 0, err
	}
	it, err := v.Iter(kv.RangeOptions{KeysOnly: true})
	if err != nil {
		return 0, err
	}
	var keys [][]byte
	for len(keys) < samples && it.Next() {
		keys = append(keys, bytes.Clone(it.Key()))
	}
	if err := errors.Join(it.Err(), it.Close()); err != nil || len(keys) == 0 {
		return 0, err
	}
	var sampled int64
	for _, key := range keys {
		e, err := lookupEntry(v, db, key)
		if err != nil {
			return 0, err
		}
		size, err := collection.EstimateRemovedBytes(v, key, e, kv.Entry{})
		if err != nil {
			return 0, err
		}
		sampled += size
	}
	return sampled / int64(len(keys)) * count, nil
}
