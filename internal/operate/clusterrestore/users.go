package clusterrestore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive/restore"
	"repld/internal/base/durable"
	"repld/internal/base/platform"
	"repld/internal/base/textfile"
)

// A user of the ACL file hides a replicated user of the same name. The file may be as old as the
// cluster, so it would bring back passwords and permissions that have since been revoked.

const disabledPrefix = "# replaced by the archived user: "

// errUsersRead ends a restore that only reads the users.
var errUsersRead = errors.New("the users have been read")

// readArchivedUsers builds and discards a copy, if this machine needs the names of its users and
// has restored no group itself.
func (r *runner) readArchivedUsers(ctx context.Context, s step) error {
	if s.copy.Archive == nil || !s.ReplicatedUsers || r.usersRead[s.ACLFile] {
		return nil
	}
	if _, users, err := readACLFile(s.ACLFile); len(users) == 0 {
		return err
	}
	r.Copy.Progress("reading the users of group "+s.Name, 0)
	s.copy.BeforeInstall = func(copied restore.Result) error {
		return cmp.Or(r.preferArchivedUsers(s.Group, copied.Users), errUsersRead)
	}
	if _, err := restore.Run(ctx, s.copy); !errors.Is(err, errUsersRead) {
		return err
	}
	return nil
}

// preferArchivedUsers turns the lines of archived users into comments.
func (r *runner) preferArchivedUsers(g Group, archived []string) error {
	lines, users, err := readACLFile(g.ACLFile)
	if err != nil || !g.ReplicatedUsers {
		return err
	}
	r.usersRead[g.ACLFile] = true
	for _, line := range lines {
		// It is only reported, because the user may have been removed on purpose.
		former, disabled := strings.CutPrefix(line, disabledPrefix)
		name := userOf(former)
		if disabled && !slices.Contains(slices.Concat(archived, r.out.DisabledUsers), name) {
			r.out.DisabledUsers = append(r.out.DisabledUsers, name)
		}
	}
	var hidden []string
	for _, name := range archived {
		if i, found := users[name]; found {
			lines[i] = disabledPrefix + lines[i]
			hidden = append(hidden, name)
		}
	}
	if hidden == nil {
		return nil
	}
	if err := durable.ReplaceFile(vfs.Default, g.ACLFile, []byte(strings.Join(lines, "\n"))); err != nil {
		return fmt.Errorf("%w; remove the users %s from that file, because the archive has them too",
			err, strings.Join(hidden, ", "))
	}
	platform.InheritOwner(g.ACLFile)
	r.out.ArchivedUsers = append(r.out.ArchivedUsers, hidden...)
	return nil
}

func (r *runner) listFileUsers() error {
	all := map[string]int{}
	for _, g := range r.Groups {
		_, users, err := readACLFile(g.ACLFile)
		if err != nil {
			return err
		}
		maps.Copy(all, users)
	}
	r.out.FileUsers = slices.Sorted(maps.Keys(all))
	return nil
}

// readACLFile returns the lines of a file, and the index of each user's line.
func readACLFile(path string) (lines []string, users map[string]int, err error) {
	if path == "" {
		return nil, nil, nil
	}
	text, err := os.ReadFile(path)
	lines = strings.Split(string(textfile.ToUTF8(text)), "\n")
	users = map[string]int{}
	for i, line := range lines {
		if name := userOf(line); name != "" {
			users[name] = i
		}
	}
	return lines, users, err
}

// userOf returns the user that a line defines, or "".
func userOf(line string) string {
	if words := strings.Fields(line); len(words) > 1 && strings.EqualFold(words[0], "user") {
		return words[1]
	}
	return ""
}
