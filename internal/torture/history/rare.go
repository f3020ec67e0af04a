package history

import (
	"strings"

	"repld/internal/kv"
	"repld/internal/kv/layout"
	"repld/wal"
)

// Rare is what a record does that a test wants to know to have happened: at the end of a log that is cut, or before a crash.
type Rare struct {
	Spread bool    // a packed collection becomes rows
	Served bool    // a Worker is given a job
	Left   []kv.ID // collections that no key holds any more, whose rows are still there
	Swept  []kv.ID // those whose rows are removed
}

// RareIn looks into a record. Streams are never packed.
func RareIn(r wal.Record) (x Rare) {
	_ = layout.WalkEffects(r, func(e layout.Effect) error { // a record of a sound frame
		set := e.Op == layout.OpSet
		switch {
		case e.Row == layout.RowCollection && set && e.Name[0] == layout.NameOwner:
			x.Spread = x.Spread || !strings.Contains(string(e.Key), "stream")
		case e.Row == layout.RowCollection && set && e.Name[0] == layout.NamePending, e.Row == layout.RowKey && set && strings.HasSuffix(string(e.Key), taken):
			x.Served = true
		case e.Row == layout.RowGarbage && set:
			x.Left = append(x.Left, e.ID)
		case e.Row == layout.RowGarbage && e.Op == layout.OpDelete:
			x.Swept = append(x.Swept, e.ID)
		}
		return nil
	})
	return x
}
