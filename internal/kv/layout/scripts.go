package layout

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"repld/wal"
)

// The second byte of a RowScript key is its section.
const (
	SectionScript   = 's'
	SectionLibrary  = 'f'
	SectionFunction = 'c'
)

func LibraryRow(name string) []byte { return append([]byte{byte(RowScript), 'f'}, name...) }

func FunctionRow(name string) []byte { return append([]byte{byte(RowScript), 'c'}, name...) }

// CheckLibrary validates an operation on a library or function row.
func (op Operation) CheckLibrary() error {
	if len(op.Key) == 2 {
		return badEffects("library or function without a name")
	}
	if op.Kind != KindSet {
		return nil
	}
	number, n := binary.Uvarint(op.Value)
	switch {
	case n <= 0:
		return badEffects("library or function without a version")
	case number != 0:
		return fmt.Errorf("%w: %w: library or function of version %d", ErrBadEffects, ErrVersion, number)
	case op.Key[1] == 'c' && len(op.Value) <= n+SHABytes:
		return badEffects("function without a library")
	}
	return nil
}

// Scripts that clients have run are part of the state, so they survive a failover:
//
//	07 's' sha1(20 bytes) -> uvarint number · source
//
// The number orders scripts for eviction, from the lowest. A script with number 0 is kept until all
// scripts are dropped.

const SHABytes = 20

func ScriptRow(sha [SHABytes]byte) []byte { return append([]byte{byte(RowScript), 's'}, sha[:]...) }

func (op Operation) checkScript() error {
	switch {
	case string(op.Key) == VersionRow:
		return op.checkVersion()
	case len(op.Key) > 1 && (op.Key[1] == 'f' || op.Key[1] == 'c'):
		return op.CheckLibrary()
	case len(op.Key) > 1 && op.Key[1] == 'o':
		return op.checkSetting()
	case len(op.Key) > 1 && op.Key[1] == SectionRemoved:
		return op.checkRemovedMark()
	case op.isUser():
		return op.CheckUser()
	case len(op.Key) > 1 && op.Key[1] != 's':
		return fmt.Errorf("%w: %w: script row %02x", ErrBadEffects, ErrVersion, op.Key[1])
	case len(op.Key) != 2+SHABytes:
		return badEffects("bad row of a script")
	}
	if _, n := binary.Uvarint(op.Value); op.Kind == KindSet && n <= 0 {
		return badEffects("script without a number")
	}
	return nil
}

func (p *parsedEffects) countScript(deleted bool) {
	if deleted {
		p.DroppedScripts++
	} else {
		p.StoredScripts++
	}
}

func ScriptSource(value []byte) []byte {
	_, n := binary.Uvarint(value)
	return value[max(n, 0):]
}

// Settings that clients make for the whole group are part of the state, so that the next active has
// them as well:
//
//	07 'o' name -> uvarint 0 · value

// SettingRow returns the Pebble key of a setting.
func SettingRow(name string) []byte { return append([]byte{byte(RowScript), 'o'}, name...) }

// ApplyToSettings notes in changed the settings that a record writes, with nil for a deletion.
func ApplyToSettings(r wal.Record, changed map[string]*string) error {
	prefix := SettingRow("")
	if !r.Kind.Effects() || !bytes.Contains(r.Payload, prefix) {
		return nil
	}
	p, err := Parse(r.Kind, r.Payload)
	for rest := p.Ops; err == nil && len(rest) > 0; {
		var op Operation
		op, rest, err = NextOperation(rest)
		if name, ok := bytes.CutPrefix(op.Key, prefix); ok && op.Kind == KindSet {
			changed[string(name)] = new(string(ScriptSource(op.Value)))
		} else if ok {
			changed[string(name)] = nil
		}
	}
	return err
}

// checkSetting validates an operation on a setting row.
func (op Operation) checkSetting() error {
	if len(op.Key) == 2 {
		return badEffects("setting without a name")
	}
	if version, n := binary.Uvarint(op.Value); op.Kind == KindSet && (n <= 0 || version != 0) {
		return fmt.Errorf("%w: %w: setting of version %d", ErrBadEffects, ErrVersion, version)
	}
	return nil
}
