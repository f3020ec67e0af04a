package history

import (
	"strings"

	"repld/internal/kv"
	"repld/internal/kv/layout"
	"repld/wal"
)

// Rare describes uncommon effects of a record. Tests use it to confirm that such records occurred
// in a truncated log suffix or before a crash.
type Rare struct {
	Unpacked bool    // a packed collection becomes rows
	Served   bool    // a Worker is given a job
	Orphaned []kv.ID // deleted collections whose rows still exist
	Swept    []kv.ID // collections whose rows are removed
}

// RareIn returns the uncommon effects of a record. Streams are never packed.
func RareIn(r wal.Record) (x Rare) {
	_ = layout.WalkEffects(r, func(e layout.Effect) error { // the frame is already validated
		set := e.Op == layout.OpSet
		switch {
		case e.Row == layout.RowCollection && set && e.Name[0] == layout.NameOwner:
			x.Unpacked = x.Unpacked || !strings.Contains(string(e.Key), "stream")
		case e.Row == layout.RowCollection && set && e.Name[0] == layout.NamePending, e.Row == layout.RowKey && set && strings.HasSuffix(string(e.Key), takenSuffix):
			x.Served = true
		case e.Row == layout.RowGarbage && set:
			x.Orphaned = append(x.Orphaned, e.ID)
		case e.Row == layout.RowGarbage && e.Op == layout.OpDelete:
			x.Swept = append(x.Swept, e.ID)
		}
		return nil
	})
	return x
}
