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
	var hidden []string
	for _, name := range archived {
		if i, found := users[name]; found {
			lines[i] = "# replaced by the archived user: " + lines[i]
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
		if words := strings.Fields(line); len(words) > 1 && strings.EqualFold(words[0], "user") {
			users[words[1]] = i
		}
	}
	return lines, users, err
}
