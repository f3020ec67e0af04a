package kv

import (
	"repld/internal/kv/layout"
	"repld/wal"
)

// Position is that of the state that the view reads. A view that is not pinned reads at least that one.
func (v *ReadView) Position() (p wal.Position, err error) {
	switch {
	case v.err != nil:
		return p, v.err
	case v.snap == nil:
		return v.s.Applied(), nil
	}
	err = readRow(v.snap, layout.PositionRow, func(b []byte) (err error) { p, err = layout.DecodePosition(b); return err })
	return p, err
}

// Position is that of the newest record whose effects the evaluation sees, its own aside. Epoch is 0 while that record is in flight: then it is the present one.
func (t *Txn) Position() (wal.Position, error) {
	if t.q.InFlight() > 0 {
		return wal.Position{LSN: t.q.over.last}, nil
	}
	return t.q.s.Applied(), nil
}
