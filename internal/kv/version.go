package kv

import (
	"errors"
	"fmt"

	"repld/internal/kv/layout"
)

// LatestVersion is the highest state version that this program reads and writes.
const LatestVersion = layout.PositionVersion3

// ErrNotFinalized means that a write needs a state version that the cluster does not use yet.
var ErrNotFinalized = errors.New("upgrade all nodes, then run replctl upgrade finalize")

// FormatVersion returns the version of the applied state.
func (s *Store) FormatVersion() int { return int(stateVersion(s.formatV2.Load(), s.formatV3.Load())) }

func stateVersion(v2, v3 bool) byte {
	switch {
	case v3:
		return layout.PositionVersion3
	case v2:
		return layout.PositionVersion2
	}
	return layout.PositionVersion
}

// RaiseFormatWhen raises the state to version 3 as part of the first record before which allowed
// returns true. It is for new clusters, which need no separate record.
func (q *Sequencer) RaiseFormatWhen(allowed func() bool) { q.mayRaise = allowed }

func (t *Txn) beginFormat() {
	t.raises = !t.q.formatV3 && t.q.mayRaise != nil && t.q.mayRaise()
	t.formatV2, t.formatV3, t.conversion = t.raises, t.raises || t.q.formatV3, false
}

// FormatV3 reports whether the record may write rows of state version 3.
func (t *Txn) FormatV3() bool { return t.formatV3 }

// RequireFormatV3 fails the record with ErrNotFinalized unless FormatV3 is true.
func (t *Txn) RequireFormatV3(feature string) error {
	if t.err != nil || t.formatV3 {
		return t.err
	}
	return t.fail(fmt.Errorf("%s requires state version 3: %w", feature, ErrNotFinalized))
}

// RaiseFormat raises the state to version 3 and schedules the conversion of existing collections.
// It writes nothing if the state has that version. The caller must know that every data node can
// read it.
func (t *Txn) RaiseFormat() error {
	if t.q.formatV3 {
		return t.err
	}
	t.formatV3, t.raises = true, false
	if err := t.setRaw([]byte(layout.VersionRow), []byte{layout.PositionVersion3}); err != nil {
		return err
	}
	if existing := (IDRange{1, t.q.next}); !existing.Empty() {
		return t.SetUnconverted(existing)
	}
	return nil
}
