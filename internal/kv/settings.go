package kv

import (
	"repld/internal/kv/layout"
)

// Setting returns the value of a setting, or false if it is not set.
func (v *ReadView) Setting(name string) (value string, ok bool, err error) {
	b, ok, err := v.getRaw(layout.SettingRow(name))
	return string(layout.ScriptSource(b)), ok, err
}

// Setting is like ReadView.Setting.
func (sn *Snapshot) Setting(name string) (value string, ok bool, err error) {
	if sn.sn == nil {
		return "", false, ErrClosed
	}
	return fixedRows{snapshotOf(sn.sn)}.Setting(name)
}

func (f fixedRows) Setting(name string) (value string, ok bool, err error) {
	b, ok, err := f.Get(layout.SettingRow(name))
	return string(layout.ScriptSource(b)), ok, err
}

// Setting is like ReadView.Setting, but also sees changes that are not applied yet.
func (t *Txn) Setting(name string) (value string, ok bool, err error) {
	b, ok, err := t.getRaw(layout.SettingRow(name))
	return string(layout.ScriptSource(b)), ok, err
}

// StoreSetting stores a setting in the state.
func (t *Txn) StoreSetting(name, value string) error {
	return t.setRaw(layout.SettingRow(name), append([]byte{0}, value...))
}

// DropSetting deletes a setting. That counts as [DeletesOnly], so an import can end on a
// full disk.
func (t *Txn) DropSetting(name string) error {
	t.sweeps = true
	return t.deleteRaw(layout.SettingRow(name))
}

// Settings reads the settings of a state. [ReadView] and [Txn] implement it.
type Settings interface {
	Setting(name string) (value string, ok bool, err error)
}
