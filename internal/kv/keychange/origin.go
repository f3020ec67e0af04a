package keychange

import (
	"slices"
	"time"

	"repld/internal/kv/layout"
	"repld/wal"
)

// DecodeWithOrigin is like DecodeAt, and also applies what the record says about its cause. A
// FLUSHDB is then in Databases, even if the record deletes each key.
func DecodeWithOrigin(r wal.Record, written time.Time) (Record, error) {
	c, err := DecodeAt(r, written)
	if err != nil {
		return c, err
	}
	if c.Origin, err = layout.ReadOrigin(r); err != nil {
		return c, err
	}
	for _, db := range c.Origin.Flushed {
		c.Databases = append(c.Databases, FlushOf(db))
		c.dropDeletions(db)
	}
	sources := map[Name]bool{}
	for _, s := range c.Origin.Sources {
		sources[Name{s.Database, string(s.Key)}] = true
	}
	for _, k := range c.Keys {
		k.Evicted, k.Source = k.Deleted && c.Origin.Eviction, sources[k.Name]
	}
	// Without a note, any string of the record may be the target of a RENAME.
	mayRename := slices.ContainsFunc(c.Keys, func(k *Key) bool {
		return k.Source && (k.Deleted || k.Entry.Type.IsString())
	})
	for _, k := range c.Keys {
		if mayRename && k.isUnnoted && k.Entry.Type.IsString() {
			k.Loss = layout.LostUnknown
		}
	}
	return c, nil
}

// TakenBeforeFlush returns the keys from which the record takes, and which it also flushes. Keys
// lacks those changes. The record must be from [DecodeWithOrigin].
func (c *Record) TakenBeforeFlush() (names []Name) {
	for _, k := range c.Origin.Taken {
		if name := (Name{k.Database, string(k.Key)}); slices.ContainsFunc(c.Databases, name.AffectedBy) {
			names = append(names, name)
		}
	}
	return names
}

// FlushOf returns the effect of a FLUSHDB.
func FlushOf(db int) layout.Effect {
	return layout.Effect{Op: layout.OpClear, Row: layout.RowKey, Database: db}
}

// dropDeletions removes the deleted keys of a database from Keys.
func (c *Record) dropDeletions(db int) {
	c.Keys = slices.DeleteFunc(c.Keys, func(k *Key) bool { return k.Deleted && k.Database == db })
}
