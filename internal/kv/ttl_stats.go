package kv

import (
	"errors"

	"repld/internal/kv/layout"
)

// ExpiryStats describes the keys of a database that have a TTL.
type ExpiryStats struct {
	Keys int64
	Mean float64 // mean expiry time in Unix milliseconds
}

// ExpiryStats scans the expiry indexes and returns the statistics of each database. The scan ends
// early if stop returns an error. It pins the view.
func (v *ReadView) ExpiryStats(stop func() error) (all [Databases]ExpiryStats, err error) {
	if err := v.Pin(); err != nil {
		return all, err
	}
	for _, class := range []layout.RowClass{layout.RowExpiry, layout.RowOtherExpiry} {
		it := v.scan(rowRange{from: []byte{byte(class)}, to: []byte{byte(class) + 1}}, 0)
		for n := 1; err == nil && it.Next(); n++ {
			in, _ := layout.Operation{Key: it.Name()}.Keyspace()
			if db := v.mapping.Database(in); db >= 0 {
				at, _ := layout.SplitExpiryRow(it.Name())
				all[db].Keys++
				all[db].Mean += (float64(at) - all[db].Mean) / float64(all[db].Keys)
			}
			if n%4096 == 0 {
				err = stop()
			}
		}
		err = errors.Join(err, it.Close())
	}
	return all, err
}
