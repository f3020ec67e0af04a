package rules

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/base/envelope"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/wal"
)

// KeptUsers are the changes of users that follow the target of a restore or a rollback. The first
// active writes them together with the start of its epoch, so no node serves without them (R43).
type KeptUsers struct {
	After   wal.Position       `json:"after"` // the end of the restored log
	Changes layout.UserChanges `json:"changes"`
}

var keptUsersMagic = envelope.Magic{'R', 'K', 'U', '1'}

// Write durably stores k in the directory of a group. Without changes, it removes the file.
func (k KeptUsers) Write(files vfs.FS, dir string) error {
	path := files.PathJoin(dir, datadir.KeptUsers)
	if len(k.Changes) == 0 {
		return files.RemoveAll(path)
	}
	text, _ := json.Marshal(k) // strings and numbers cannot fail
	return durable.ReplaceFile(files, path, envelope.Encode(keptUsersMagic, 0, text))
}

// ReadKeptUsers returns the zero value if the directory of a group has none.
func ReadKeptUsers(files vfs.FS, dir string) (k KeptUsers, err error) {
	path := files.PathJoin(dir, datadir.KeptUsers)
	text, err := durable.ReadFile(files, path, maxRecordBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return k, nil
	}
	if err == nil {
		_, text, err = envelope.Decode(keptUsersMagic, text)
	}
	if err == nil {
		err = json.Unmarshal(text, &k)
	}
	if err != nil {
		return k, fmt.Errorf("read %s: %w; restore again, or remove it to accept the former users", path, err)
	}
	return k, nil
}

// KeepUsers returns the changes of users among undone that a restore keeps. It cannot keep those
// that a node of release 0.9.0 has reported without their rules.
func KeepUsers(req admin.RestoreRequest, undone admin.Changes) layout.UserChanges {
	kept := layout.UserChanges{}
	for name, exists := range undone.Users {
		if rules := undone.Rules[name]; !req.FormerUsers && (!exists || rules != "") {
			kept[name] = rules
		}
	}
	return kept
}

// With returns the content after some changes of users.
func (c Content) With(kept layout.UserChanges) Content {
	users := map[string]string{}
	for _, name := range c.Users {
		users[name] = "on"
	}
	c.Users = slices.Sorted(maps.Keys(kept.ApplyTo(users)))
	return c
}

// KeptUsers returns what the restore keeps of the history that it replaces. Another history is left
// out, because its changes may be older than the copy.
func (f *Facts) KeptUsers() KeptUsers {
	_, best := f.ReplacedLog()
	return KeptUsers{After: f.End, Changes: KeepUsers(f.RestoreRequest, Append(f.Archived, best.Undone))}
}
