package kv

import (
	"errors"
	"fmt"

	"repld/internal/base/writelimit"
	"repld/internal/kv/layout"
)

// LatestVersion is the highest state version that this program reads and writes.
const LatestVersion = layout.LatestVersion

// ErrNotFinalized means that a write needs a state version that the cluster does not use yet.
var ErrNotFinalized = writelimit.StateVersion.Mark(
	errors.New("upgrade all nodes, then run replctl upgrade finalize"))

// FormatVersion returns the version of the applied state.
func (s *Store) FormatVersion() int {
	return int(stateVersion(s.formatV2.Load(), byte(s.version.Load())))
}

// stateVersion returns the version of a state, given the value of its layout.VersionRow or 0.
func stateVersion(v2 bool, stored byte) byte {
	switch {
	case stored != 0:
		return stored
	case v2:
		return layout.PositionVersion2
	}
	return layout.PositionVersion
}

// RaiseFormatWhen sets the version of a new cluster, which needs no separate record. While the
// state is below version 3, a record raises it to what allowed returns, unless that is 0.
func (q *Evaluator) RaiseFormatWhen(allowed func() (version int)) { q.mayRaise = allowed }

func (t *Txn) beginFormat() {
	if t.version = t.q.version; t.version == 0 && t.q.mayRaise != nil {
		t.version = byte(t.q.mayRaise())
	}
	t.raises = t.version != t.q.version
	t.formatV2, t.conversion = t.raises, false
}

// FormatVersion returns the state version whose rows the record may write.
func (t *Txn) FormatVersion() int { return int(stateVersion(t.q.formatV2, t.version)) }

// FormatV3 reports whether the record may write rows of state version 3.
func (t *Txn) FormatV3() bool { return t.version >= layout.PositionVersion3 }

// RequireFormatV3 fails the record with ErrNotFinalized unless FormatV3 is true.
func (t *Txn) RequireFormatV3(feature string) error {
	return t.requireVersion(layout.PositionVersion3, feature)
}

// requireVersion fails the record with ErrNotFinalized unless it may write rows of a version.
func (t *Txn) requireVersion(version int, feature string) error {
	if t.err != nil || int(t.version) >= version {
		return t.err
	}
	return t.fail(fmt.Errorf("%s requires state version %d: %w", feature, version, ErrNotFinalized))
}

// RaiseFormat is RaiseFormatTo(LatestVersion).
func (t *Txn) RaiseFormat() error { return t.RaiseFormatTo(LatestVersion) }

// RaiseFormatTo raises the state to at least the given version, from 3 on, and schedules the
// conversion of older collections. It writes nothing if the state has that version. The caller
// must know that every data node can read it.
func (t *Txn) RaiseFormatTo(version int) error {
	if int(t.q.version) >= version {
		return t.err
	}
	t.version, t.raises = max(t.version, byte(version)), false
	if err := t.setRaw([]byte(layout.VersionRow), []byte{t.version}); err != nil {
		return err
	}
	if existing := (IDRange{1, t.q.next}); t.q.version == 0 && !existing.Empty() {
		return t.SetUnconverted(existing)
	}
	return nil
}
