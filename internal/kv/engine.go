package kv

import (
	"io"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/kv/compactions"
)

// engine holds the parts of a [Store] that have Pebble's types.
//
// Go compiles the methods of a generic type again in each package that can reach the type, even
// through unexported fields and the signatures of unexported methods. Pebble and the B-tree have
// many such types, so no exported type of this package may lead to them. Their values are kept in
// interfaces and read with engineOf, snapshotOf and btreeOf, which must not be methods.
// TestStateHidesGenericTypes in test/lint checks this.
type engine struct {
	db          *pebble.DB
	blocks      *blockCache
	tables      *tableReader
	compactions *compactions.Scheduler
}

func engineOf(s *Store) *engine { return s.engine.(*engine) }

// pinnedState is a snapshot of Pebble. snapshotOf gives access to its iterators.
type pinnedState interface {
	pointReader
	io.Closer
}

func snapshotOf(p pinnedState) *pebble.Snapshot { return p.(*pebble.Snapshot) }
