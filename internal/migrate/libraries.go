package migrate

import (
	"slices"
	"strings"

	"repld/internal/kv"
)

// ownLibraries is the setting "OP NAME...": the function libraries that the cluster had before the
// live import with the id OP. All others came from the source.
const ownLibraries = "import-libraries"

func libraryNames(t *kv.Txn) (names []string, err error) {
	err = t.EachLibrary(func(name, _ []byte) error {
		names = append(names, string(name))
		return nil
	})
	return names, err
}

// noteOwnLibraries writes ownLibraries. A file import needs none: it writes its libraries last.
func (m migrationMark) noteOwnLibraries(t *kv.Txn) error {
	if m.Source == nil {
		return nil
	}
	names, err := libraryNames(t)
	if err != nil {
		return err
	}
	return t.StoreSetting(ownLibraries, m.Op+" "+strings.Join(names, " "))
}

// removeSourceLibraries removes the libraries that a live import has added. If an older release
// began the import, their origin is unknown and all stay.
func (m migrationMark) removeSourceLibraries(t *kv.Txn) error {
	text, ok, err := t.Setting(ownLibraries)
	words := strings.Split(text, " ")
	if err != nil || !ok || words[0] != m.Op {
		return err
	}
	names, err := libraryNames(t)
	if err != nil {
		return err
	}
	for _, name := range names {
		if slices.Contains(words[1:], name) {
			continue
		}
		if err := t.DeleteLibrary(name); err != nil {
			return err
		}
	}
	return nil
}
