package rdbconv

import (
	"context"
	"errors"

	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/redis/rdb"
)

// OldestVersion returns the oldest version of an RDB file that holds all of v. It reads every key.
func OldestVersion(ctx context.Context, v kv.View) (rdb.Version, error) {
	version := rdb.Redis5
	err := v.EachLibrary(func(_, _ []byte) error {
		version = rdb.Redis7
		return nil
	})
	for db := 0; db < kv.Databases && err == nil; db++ {
		v.SelectDB(db)
		var it kv.Iterator
		if it, err = v.Iter(kv.RangeOptions{KeysOnly: true}); err != nil {
			break
		}
		for err == nil && version < rdb.Redis74 && ctx.Err() == nil && it.Next() {
			var needed rdb.Version
			needed, err = versionOfKey(v, it.Key(), it.Entry())
			version = max(version, needed)
		}
		err = errors.Join(err, it.Err(), it.Close(), context.Cause(ctx))
	}
	return version, err
}

func versionOfKey(v kv.View, key []byte, e kv.Entry) (rdb.Version, error) {
	switch {
	case e.Type == kv.TypeStream:
		return rdb.Redis7, nil
	case e.Type != kv.TypeHash || e.FieldExpireAt == 0:
		return rdb.Redis5, nil
	}
	// The fields with a TTL may have expired, or have lost it.
	var h collection.Hash
	e, found, err := v.Lookup(key)
	if err == nil && found {
		err = h.Open(v, key, e, true)
	}
	version := rdb.Redis5
	if err != nil || !found {
		return version, err
	}
	err = h.EachWithExpiry(func(_, _ []byte, at int64) bool {
		if at != 0 {
			version = rdb.Redis74
		}
		return at == 0
	})
	return version, err
}
