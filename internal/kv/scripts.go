package kv

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// Scripts that clients have run are part of the state, so that whoever becomes the active knows them as well:
//
//	07 's' sha1(20 bytes) -> uvarint number · source
//
// The number orders them by age; 0 is kept until all are dropped.

const (
	shaBytes = 20
	// KeptScripts is how many scripts are kept of those that came with a number; then the oldest one goes.
	KeptScripts = 500
)

func scriptRow(sha [shaBytes]byte) []byte { return append([]byte{byte(RowScript), 's'}, sha[:]...) }

func (op operation) checkScript() error {
	switch {
	case len(op.key) > 1 && (op.key[1] == 'f' || op.key[1] == 'c'):
		return op.checkLibrary()
	case len(op.key) > 1 && op.key[1] == 'o':
		return op.checkSetting()
	case len(op.key) > 1 && op.key[1] != 's':
		return fmt.Errorf("%w: %w: script row %02x", ErrBadEffects, ErrVersion, op.key[1])
	case len(op.key) != 2+shaBytes:
		return badEffects("bad row of a script")
	}
	if _, n := binary.Uvarint(op.value); op.kind == kindSet && n <= 0 {
		return badEffects("script without a number")
	}
	return nil
}

func scriptSource(value []byte) []byte {
	_, n := binary.Uvarint(value)
	return value[max(n, 0):]
}

// Script returns the source of a script, ok false if it is not known. It is valid until the next call.
func (v *ReadView) Script(sha [shaBytes]byte) (source []byte, ok bool, err error) {
	value, ok, err := v.raw(scriptRow(sha))
	return scriptSource(value), ok, err
}

// raw returns what a row holds, valid until the next call.
func (v *ReadView) raw(row []byte) (value []byte, ok bool, err error) {
	if v.err != nil {
		return nil, false, v.err
	}
	if v.snap != nil {
		v.row, ok, err = pebbleRow(v.snap, row, v.row[:0])
	} else {
		v.row, ok, err = v.s.row(row, v.row[:0])
	}
	return v.row, ok, err
}

// Script is that of a View.
func (t *Txn) Script(sha [shaBytes]byte) (source []byte, ok bool, err error) {
	value, ok, err := t.get(scriptRow(sha))
	return scriptSource(value), ok, err
}

// MayKeepScripts reports whether KeepScript would be taken: not while a node could not read it.
func (t *Txn) MayKeepScripts() bool {
	return t.two || t.q.two || t.q.allow == nil || t.q.allow() == nil
}

// KeepScript makes a script part of the state: for good, or as one of the newest KeptScripts.
func (t *Txn) KeepScript(sha [shaBytes]byte, source []byte, forGood bool) error {
	number := ID(0)
	if !forGood {
		var err error
		if number, err = t.NewID(); err != nil {
			return err
		}
		if err := t.dropOldest(); err != nil {
			return err
		}
	}
	return t.setRaw(scriptRow(sha), append(binary.AppendUvarint(nil, uint64(number)), source...))
}

// eachScript calls fn for each script.
func (t *Txn) eachScript(fn func(row []byte, number uint64)) error {
	it := t.scanRaw(scriptRows('s'))
	for it.Next() {
		number, _ := binary.Uvarint(it.Value())
		fn(slices.Clone(it.key), number)
	}
	if err := it.Close(); err != nil {
		return t.fail(fmt.Errorf("scripts: %w", err))
	}
	return nil
}

func (t *Txn) dropOldest() error {
	n, oldest, least := 0, []byte(nil), uint64(1<<64-1)
	if err := t.eachScript(func(row []byte, number uint64) {
		if number == 0 {
			return
		}
		if n++; number < least {
			oldest, least = row, number
		}
	}); err != nil || n < KeptScripts {
		return err
	}
	return t.deleteRaw(oldest)
}

// DropScripts forgets all scripts.
func (t *Txn) DropScripts() error {
	return t.deleteScripts('s', func([]byte) bool { return true })
}
