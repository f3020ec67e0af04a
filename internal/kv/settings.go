package kv

import "repld/internal/kv/layout"

// Setting returns the value of a setting, ok false if nobody has set it.
func (v *ReadView) Setting(name string) (value string, ok bool, err error) {
	b, ok, err := v.raw(layout.SettingRow(name))
	return string(layout.ScriptSource(b)), ok, err
}

// Setting is that of a ReadView, with what is on its way into the state.
func (t *Txn) Setting(name string) (value string, ok bool, err error) {
	b, ok, err := t.get(layout.SettingRow(name))
	return string(layout.ScriptSource(b)), ok, err
}

// KeepSetting makes a setting part of the state.
func (t *Txn) KeepSetting(name, value string) error {
	return t.setRaw(layout.SettingRow(name), append([]byte{0}, value...))
}

// DropSetting has the state forget a setting. That counts for Frees, so an import can end on a
// full disk.
func (t *Txn) DropSetting(name string) error {
	t.sweeps = true
	return t.deleteRaw(layout.SettingRow(name))
}
