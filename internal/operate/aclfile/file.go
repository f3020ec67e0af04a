package aclfile

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
	"repld/internal/base/platform"
	"repld/internal/base/textfile"
)

// disabledPrefix begins a line that [File.Disable] has turned into a comment.
const disabledPrefix = "# replaced by the archived user: "

// removedSuffix ends the comment that [File.Remove] leaves.
const removedSuffix = " is a replicated user now; see replctl user list"

// File is an ACL file in memory.
type File struct {
	path  string // without symbolic links
	lines []string
}

// Read reads a file. The path "" stands for one without users.
func Read(path string) (*File, error) {
	if path == "" {
		return &File{}, nil
	}
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return &File{path: path, lines: strings.Split(string(textfile.ToUTF8(text)), "\n")}, nil
}

// Text returns the contents, with any changes.
func (f *File) Text() string { return strings.Join(f.lines, "\n") }

// Users returns the names that the file defines.
func (f *File) Users() []string { return f.usersAfter("") }

// Disabled returns the names on the lines that [File.Disable] has left.
func (f *File) Disabled() []string { return f.usersAfter(disabledPrefix) }

// Replicated returns the users whose lines were removed or disabled in favor of a replicated user,
// and that the file has not defined again.
func (f *File) Replicated() []string {
	names := f.Disabled()
	for _, line := range f.lines {
		if comment, ok := strings.CutSuffix(strings.TrimSpace(line), removedSuffix); ok {
			names = append(names, strings.TrimPrefix(comment, "# "))
		}
	}
	defined := f.Users()
	return slices.DeleteFunc(names, func(name string) bool { return slices.Contains(defined, name) })
}

// DisableUsers applies [File.Disable] to the file at path, and saves it if that has changed it.
func DisableUsers(path string, names []string) error {
	f, err := Read(path)
	if err != nil {
		return err
	}
	changed := false
	for _, name := range names {
		changed = f.Disable(name) || changed
	}
	if !changed {
		return nil
	}
	return f.Save()
}

func (f *File) usersAfter(prefix string) (names []string) {
	for _, line := range f.lines {
		if rest, ok := strings.CutPrefix(line, prefix); ok && userOf(rest) != "" {
			names = append(names, userOf(rest))
		}
	}
	return names
}

// userOf returns the user that a line defines, or "".
func userOf(line string) string {
	if words := strings.Fields(line); len(words) > 1 && strings.EqualFold(words[0], "user") {
		return words[1]
	}
	return ""
}

// Remove drops the line of a user that has become a replicated one, along with its passwords.
func (f *File) Remove(name string) {
	f.replace(name, func(string) string {
		return "# " + name + removedSuffix
	})
}

// Disable turns a user's line into a comment, because a restore to an earlier point may need it
// again. It reports whether there was such a line.
func (f *File) Disable(name string) bool {
	return f.replace(name, func(line string) string { return disabledPrefix + line })
}

func (f *File) replace(name string, with func(line string) string) (found bool) {
	for i, line := range f.lines {
		if name != "" && userOf(line) == name {
			f.lines[i] = with(line)
			found = true
		}
	}
	return found
}

// CheckSave returns an error if [File.Save] cannot write its temporary file.
func (f *File) CheckSave() error {
	next, err := writeBeside(f.path, f.Text())
	_ = os.Remove(next)
	return err
}

// Save replaces the file. The change is durable once it returns nil.
func (f *File) Save() error {
	next, err := writeBeside(f.path, f.Text())
	if err == nil {
		err = os.Rename(next, f.path)
	}
	if err != nil {
		_ = os.Remove(next)
		return err
	}
	return durable.SyncDir(vfs.Default, filepath.Dir(f.path))
}

// writeBeside writes and syncs a temporary file with the directory, mode and owner of path.
func writeBeside(path, text string) (temporary string, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return "", err
	}
	if info.Mode()&0o200 == 0 {
		return "", fmt.Errorf("%s is read-only", path)
	}
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path))
	if err != nil {
		return "", err
	}
	_, err = f.WriteString(text)
	// The systemd unit forbids chown, even to the same owner.
	if was, ok := platform.FileOf(info); ok && (was.UID != os.Geteuid() || info.Mode()&0o070 != 0) {
		err = errors.Join(err, f.Chown(was.UID, was.GID))
	}
	return f.Name(), errors.Join(err, f.Chmod(info.Mode()), f.Sync(), f.Close())
}
