package kv

import (
	"encoding/binary"
	"fmt"
	"slices"

	"repld/internal/kv/layout"
	"repld/wal"
)

// MaxEvictableScripts limits the number of scripts that are not permanent. Beyond it, the oldest
// one is evicted.
const MaxEvictableScripts = 500

// Script returns the source of a script, or false if it is unknown. The source is valid until the
// next call.
func (v *ReadView) Script(sha [layout.SHABytes]byte) (source []byte, ok bool, err error) {
	value, ok, err := v.getRaw(layout.ScriptRow(sha))
	return layout.ScriptSource(value), ok, err
}

// getRaw returns the value of a row. The value is valid until the next call.
func (v *ReadView) getRaw(row []byte) (value []byte, ok bool, err error) {
	if v.err != nil {
		return nil, false, v.err
	}
	v.row, ok, err = v.appendRow(row, v.row[:0])
	return v.row, ok, err
}

// Script implements View.
func (t *Txn) Script(sha [layout.SHABytes]byte) (source []byte, ok bool, err error) {
	value, ok, err := t.getRaw(layout.ScriptRow(sha))
	return layout.ScriptSource(value), ok, err
}

// CanStoreScripts reports whether StoreScript is allowed. It is not while some node cannot read the
// record format.
func (t *Txn) CanStoreScripts() bool {
	return t.formatV2 || t.q.formatV2 || t.q.formatGate == nil || t.q.formatGate() == nil
}

// StoreScript stores a script in the state, either permanently or subject to MaxEvictableScripts.
func (t *Txn) StoreScript(sha [layout.SHABytes]byte, source []byte, permanent bool) error {
	number := ID(0)
	if !permanent {
		var err error
		if number, err = t.NewID(); err != nil {
			return err
		}
		if err := t.evictOldestScript(); err != nil {
			return err
		}
	}
	return t.setRaw(layout.ScriptRow(sha), append(binary.AppendUvarint(nil, uint64(number)), source...))
}

// eachScript calls fn for each script.
func (t *Txn) eachScript(fn func(row []byte, number uint64)) error {
	it := t.scanRaw(scriptSectionRange('s'))
	for it.Next() {
		number, _ := binary.Uvarint(it.Value())
		fn(slices.Clone(it.key), number)
	}
	if err := it.Close(); err != nil {
		return t.fail(fmt.Errorf("scripts: %w", err))
	}
	return nil
}

func (t *Txn) evictOldestScript() error {
	n, oldest, least := 0, []byte(nil), uint64(1<<64-1)
	if err := t.eachScript(func(row []byte, number uint64) {
		if number == 0 {
			return
		}
		if n++; number < least {
			oldest, least = row, number
		}
	}); err != nil || n < MaxEvictableScripts {
		return err
	}
	return t.deleteRaw(oldest)
}

// DropScripts deletes all scripts.
func (t *Txn) DropScripts() error {
	return t.deleteScriptRows('s', func([]byte) bool { return true })
}

// ScriptsVersion implements View.
func (v *ReadView) ScriptsVersion() wal.Position { return *v.scripts }

// ScriptsVersion implements View.
func (t *Txn) ScriptsVersion() wal.Position { return *t.q.s.scripts.Load() }
