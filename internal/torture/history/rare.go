package history

import (
	"strings"

	"repld/internal/kv"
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
	_ = kv.WalkEffects(r, func(e kv.Effect) error { // a record of a sound frame
		set := e.Op == kv.OpSet
		switch {
		case e.Row == kv.RowCollection && set && e.Name[0] == kv.NameOwner:
			x.Spread = x.Spread || !strings.Contains(string(e.Key), "stream")
		case e.Row == kv.RowCollection && set && e.Name[0] == kv.NamePending, e.Row == kv.RowKey && set && strings.HasSuffix(string(e.Key), taken):
			x.Served = true
		case e.Row == kv.RowGarbage && set:
			x.Left = append(x.Left, e.ID)
		case e.Row == kv.RowGarbage && e.Op == kv.OpDelete:
			x.Swept = append(x.Swept, e.ID)
		}
		return nil
	})
	return x
}
