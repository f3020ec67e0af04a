package migrate

import (
	"testing"

	"repld/internal/kv"
)

type settingMap map[string]string

func (m settingMap) Setting(name string) (string, bool, error) {
	value, ok := m[name]
	return value, ok, nil
}

// The copy of a reshard can be completed after a restore in place, but not under another name.
func TestRestoreOfPartialCopy(t *testing.T) {
	state := settingMap{kv.PartialCopySetting: "1"}
	if partial, err := HasPartialImport(state); partial || err != nil {
		t.Errorf("in place: %t, %v", partial, err)
	}
	if partial, err := CopyHasPartialImport(state); !partial || err != nil {
		t.Errorf("under another name: %t, %v", partial, err)
	}
}
