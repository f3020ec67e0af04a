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

// NewestUsers are the rows of all users at a late position of the history that a restore replaces.
// The command records them where no log leads there, because the node that decides may not find
// them again.
type NewestUsers struct {
	End  wal.Position      `json:"end"`
	Rows map[string]string `json:"rows"` // nil if they are not known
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
	c.UserRows = c.rows()
	maps.Copy(c.UserRows, kept)
	maps.DeleteFunc(c.UserRows, func(_, rules string) bool { return rules == "" })
	c.Users = slices.Sorted(maps.Keys(layout.UserChanges{}.ApplyTo(c.UserRows)))
	return c
}

// rows returns a copy of UserRows. A user whose rules are not recorded gets some that none has.
func (c Content) rows() map[string]string {
	rows := map[string]string{}
	for _, name := range c.Users {
		rows[name] = "unknown"
	}
	maps.Copy(rows, c.UserRows)
	return rows
}

// KeptUsers returns what the restore keeps of the history that it replaces. Another history is left
// out, because its changes may be older than the copy.
func (f *Facts) KeptUsers() KeptUsers {
	return KeptUsers{After: f.End, Changes: KeepUsers(f.RestoreRequest, f.Undone())}
}

// Undone describes the records that follow the target in the history that the restore replaces. If
// no log has some of them, the changes of users are the difference to the newest known rows.
func (f *Facts) Undone() admin.Changes {
	_, best := f.ReplacedLog()
	undone := Append(f.Archived, best.Undone)
	best = f.orNewest(best)
	if !f.comparesUsers(best) {
		return undone
	}
	clear(undone.Users)
	clear(undone.Rules)
	restored := f.Content.rows()
	for _, rows := range []map[string]string{restored, best.UserRows} {
		for name := range rows {
			if rules := best.UserRows[name]; rules != restored[name] {
				undone.Users[name], undone.Rules[name] = rules != "", rules
			}
		}
	}
	return undone
}

// orNewest returns the copy of a node, or one with the rows of Newest if those are as recent.
func (f *Facts) orNewest(c Copy) Copy {
	if n := f.Newest; n.Rows != nil && !c.End.Ahead(n.End) {
		return Copy{Start: n.End, End: n.End, UserRows: n.Rows}
	}
	return c
}

// comparesUsers reports whether the rows of a copy are needed, and newer than the known ones.
func (f *Facts) comparesUsers(c Copy) bool {
	return c.UserRows != nil && (f.Uncounted != "" || f.hasGapBefore(c)) &&
		c.End.Ahead(f.End) && !f.Archived.End.Ahead(c.End)
}

// hasGapBefore reports whether the log of c begins after the last record that is restored or that
// Archived describes.
func (f *Facts) hasGapBefore(c Copy) bool {
	known := f.End.LSN
	if f.Counted != nil {
		known = f.Counted.Fork.LSN
	}
	return c.Start.LSN > max(known, f.Archived.End.LSN)
}

// CheckKeptUsers refuses a restore that would bring back former users although a node or the
// archive has later ones (R43). file is the coordinator's.
func (f *Facts) CheckKeptUsers(file ACLFile) error {
	if f.FormerUsers || len(f.Content.Users)+len(file.Users) == 0 {
		return nil
	}
	const former = "to accept the users of the target, with any password that was revoked since, use --former-users"
	node, best := f.ReplacedLog()
	best = f.orNewest(best)
	// A node that is opening cannot read its state, but can once it is sealed.
	if (f.isSealed() || f.Closed) && f.hasGapBefore(best) && best.UserRows == nil {
		fact := "no log has all changes of users after the target, and " + node + " has not reported its users"
		remedy := "upgrade or repair that node, and repeat the command; or, " + former
		return refusal(f.Group, ReasonUsersUnknown, fact, remedy, nil)
	}
	for history, end := range f.Seen {
		isLater := end.Ahead(f.End) && end.Ahead(f.Archived.End) && end.Ahead(best.End)
		if f.Uncounted != "" && (f.isSource(history) || f.isCounted(history)) && isLater {
			fact := "no node has the newest users, and the archived log does not lead to them: " + f.Uncounted
			remedy := "to keep them, repeat the command once --latest can be restored; or, " + former
			return refusal(f.Group, ReasonUsersUnknown, fact, remedy, nil)
		}
	}
	return nil
}
