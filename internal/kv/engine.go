package kv

import (
	"io"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/kv/compactions"
	"repld/internal/kv/nowait"
)

// engine holds the parts of a [Store] that have Pebble's types.
//
// Go compiles the methods of a generic type again in each package that can reach the type, even
// through unexported fields and the signatures of unexported methods. Pebble and the B-tree have
// many such types, so no exported type of this package may lead to them. Their values are kept in
// interfaces and read with functions such as engineOf, which must not be methods. An exported
// function that calls one must not be inlined. The tests in test/lint check both.
type engine struct {
	db          *pebble.DB
	files       *nowait.FS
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
