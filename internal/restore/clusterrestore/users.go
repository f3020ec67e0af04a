package clusterrestore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"repld/internal/operate/aclfile"
	"repld/internal/restore/builder"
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
	if file, err := aclfile.Read(s.ACLFile); err != nil || len(file.Users()) == 0 {
		return err
	}
	r.Copy.Progress("reading the users of group "+s.Name, 0)
	s.copy.BeforeInstall = func(copied builder.Result) error {
		return cmp.Or(r.preferArchivedUsers(s.Group, copied.Users), errUsersRead)
	}
	if _, err := builder.Run(ctx, s.copy); !errors.Is(err, errUsersRead) {
		return err
	}
	return nil
}

// preferArchivedUsers turns the lines of archived users into comments.
func (r *runner) preferArchivedUsers(g Group, archived []string) error {
	file, err := aclfile.Read(g.ACLFile)
	if err != nil || !g.ReplicatedUsers {
		return err
	}
	r.usersRead[g.ACLFile] = true
	for _, name := range file.Disabled() {
		// It is only reported, because the user may have been removed on purpose.
		if !slices.Contains(slices.Concat(archived, r.out.DisabledUsers), name) {
			r.out.DisabledUsers = append(r.out.DisabledUsers, name)
		}
	}
	var hidden []string
	for _, name := range archived {
		if file.Disable(name) {
			hidden = append(hidden, name)
		}
	}
	if hidden == nil {
		return nil
	}
	if err := file.Save(); err != nil {
		return fmt.Errorf("%w; remove the users %s from that file, because the archive has them too",
			err, strings.Join(hidden, ", "))
	}
	r.out.ArchivedUsers = append(r.out.ArchivedUsers, hidden...)
	return nil
}

func (r *runner) listFileUsers() error {
	var all []string
	for _, g := range r.Groups {
		file, err := aclfile.Read(g.ACLFile)
		if err != nil {
			return err
		}
		all = append(all, file.Users()...)
	}
	slices.Sort(all)
	r.out.FileUsers = slices.Compact(all)
	return nil
}
