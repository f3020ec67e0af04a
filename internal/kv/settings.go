package kv

import (
	"encoding/binary"
	"fmt"
)

// Settings that clients make for the whole group are part of the state, so that the next active has them as well:
//
//	07 'o' name -> uvarint 0 · value

// settingRow is that of a setting.
func settingRow(name string) []byte { return append([]byte{byte(RowScript), 'o'}, name...) }

// checkSetting is checkScript for settings.
func (op operation) checkSetting() error {
	if len(op.key) == 2 {
		return badEffects("setting without a name")
	}
	if version, n := binary.Uvarint(op.value); op.kind == kindSet && (n <= 0 || version != 0) {
		return fmt.Errorf("%w: %w: setting of version %d", ErrBadEffects, ErrVersion, version)
	}
	return nil
}

// Setting returns the value of a setting, ok false if nobody has set it.
func (v *ReadView) Setting(name string) (value string, ok bool, err error) {
	b, ok, err := v.raw(settingRow(name))
	return string(scriptSource(b)), ok, err
}

// Setting is that of a ReadView, with what is on its way into the state.
func (t *Txn) Setting(name string) (value string, ok bool, err error) {
	b, ok, err := t.get(settingRow(name))
	return string(scriptSource(b)), ok, err
}

// KeepSetting makes a setting part of the state.
func (t *Txn) KeepSetting(name, value string) error {
	return t.setRaw(settingRow(name), append([]byte{0}, value...))
}

// DropSetting has the state forget a setting.
func (t *Txn) DropSetting(name string) error { return t.deleteRaw(settingRow(name)) }
