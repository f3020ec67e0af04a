package main

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"repld/internal/base/durable"
	"repld/internal/base/plural"
	"repld/internal/base/textfile"
	"repld/internal/operate/admin"
)

const rotateHelp = `Replace the password of a user in three steps, during which no client is refused:

  1. replctl user rotate NAME --password-file FILE adds the password in FILE. If FILE does not exist, it
     is created with a random password. Both passwords now work.
  2. Give the new password to all clients, and have them reconnect.
  3. The same command with --finish removes all other passwords.

Use a new FILE for each rotation. Step 3 is refused while a connection is logged in with another
password, while a data node does not answer, and if FILE does not have the password that was added last.
--force overrides all three, and closes such connections; use it after a leak. The command cannot know of
a client that is not connected at that moment.`

func (a *app) userRotateCmd() *cobra.Command {
	var file string
	var finish, force bool
	cmd := &cobra.Command{
		Use: "rotate NAME", Short: "Replace a password, with an overlap", Long: rotateHelp,
		Example: "  replctl user rotate billing --password-file new.password\n" +
			"  replctl user rotate billing --password-file new.password --finish",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if force && !finish {
				return usageError("--force needs --finish")
			}
			return a.withUserGroups(cmd.Context(), func(ctx context.Context, groups []userGroup) error {
				if finish {
					return a.finishRotation(ctx, groups, args[0], file, force)
				}
				return a.beginRotation(ctx, groups, args[0], file)
			})
		},
	}
	registerPasswordFile(cmd, &file)
	cmd.Flags().BoolVar(&finish, "finish", false, "remove all passwords but that in --password-file")
	cmd.Flags().BoolVar(&force, "force", false, "with --finish, close the connections that use another password")
	return cmd
}

func (a *app) beginRotation(ctx context.Context, groups []userGroup, name, file string) error {
	hash, err := a.passwordHash(file, createIfMissing)
	if err != nil {
		return err
	}
	lists, errs := callGroups(ctx, groups, admin.ListUsers, admin.None{})
	if isOnlyPassword(lists, errs, name, hash) {
		return admin.RefusedErrorf("nothing was rotated: %s has the current password of %s; name a new file in --password-file", file, name)
	}
	err = a.changeUsers(ctx, groups, "added the password to", admin.UserChange{Name: name, Rules: []string{"#" + hash}, MustExist: true})
	if err == nil {
		fmt.Fprintf(a.err, "reconnect the clients of %s with the password in %s, then repeat this command with --finish\n", name, file)
	}
	return err
}

// passwordsOf returns the password hashes of a user, in the order of their addition.
func passwordsOf(list admin.UsersResult, name string) (hashes []string) {
	for _, u := range list.Users {
		for rule := range strings.FieldsSeq(u.Rules) {
			if hash, ok := strings.CutPrefix(rule, "#"); ok && u.Name == name {
				hashes = append(hashes, hash)
			}
		}
	}
	return hashes
}

// isOnlyPassword reports whether a group has answered, and the user has just this password in each
// one that has.
func isOnlyPassword(lists []admin.UsersResult, errs []error, name, hash string) bool {
	for i, list := range lists {
		if errs[i] == nil && !slices.Equal(passwordsOf(list, name), []string{hash}) {
			return false
		}
	}
	return slices.Contains(errs, nil)
}

func (a *app) finishRotation(ctx context.Context, groups []userGroup, name, file string, force bool) error {
	hash, err := a.passwordHash(file, mustExist)
	if err != nil {
		return err
	}
	if err := checkHasPassword(ctx, groups, name, hash, force); err != nil {
		return err
	}
	if !force {
		if err := checkOnlyPasswordInUse(ctx, groups, name, hash); err != nil {
			return err
		}
	}
	// The first rule fails if another rotation has removed the password since the check.
	change := admin.UserChange{Name: name, Rules: []string{"!" + hash, "resetpass", "#" + hash}, MustExist: true}
	return a.changeUsers(ctx, groups, "removed the other passwords of", change)
}

// checkHasPassword refuses unless the user has the password in every group. Without force, it must
// be the one that was added last.
func checkHasPassword(ctx context.Context, groups []userGroup, name, hash string, force bool) error {
	lists, errs := callGroups(ctx, groups, admin.ListUsers, admin.None{})
	for i, list := range lists {
		if errs[i] != nil {
			return fmt.Errorf("no password was removed: group %s: %w", groups[i].name, errs[i])
		}
		switch hashes := passwordsOf(list, name); {
		case !slices.Contains(hashes, hash):
			return admin.RefusedErrorf("no password was removed: group %s has no user %s with this password; run the command without --finish first",
				groups[i].name, name)
		case !force && hashes[len(hashes)-1] != hash:
			return admin.RefusedErrorf("no password was removed: in group %s, %s got another password after this one; "+
				"name the file of the new password, or keep this one with --force", groups[i].name, name)
		}
	}
	return nil
}

// checkOnlyPasswordInUse refuses if a connection of the user has logged in with another password,
// or if a node that may have such a connection does not answer.
func checkOnlyPasswordInUse(ctx context.Context, groups []userGroup, name, hash string) error {
	unchanged := admin.ChangeUsersRequest{Changes: []admin.UserChange{{Name: name, MustExist: true}}}
	results, errs := callGroups(ctx, groups, admin.ChangeUsers, unchanged)
	others, nodes, silent := 0, []string(nil), []string(nil)
	for i, r := range results {
		if errs[i] != nil {
			return fmt.Errorf("no password was removed: group %s: %w", groups[i].name, errs[i])
		}
		silent = append(silent, r.Silent...)
		for _, n := range r.Nodes {
			for used, count := range n.Logins[name] {
				if used != hash {
					others, nodes = others+count, append(nodes, n.Node)
				}
			}
		}
	}
	if others == 0 && len(silent) > 0 {
		slices.Sort(silent)
		return admin.RefusedErrorf("no password was removed: %s did not answer, and may have clients with another password; "+
			"repeat the command when all data nodes are up, or use --force", strings.Join(slices.Compact(silent), ", "))
	}
	if others == 0 {
		return nil
	}
	slices.Sort(nodes)
	return admin.RefusedErrorf("no password was removed: %s has %s with another password, on %s; reconnect those clients "+
		"with the new one, or close them with --force", name, plural.Count(uint64(others), "connection"), strings.Join(slices.Compact(nodes), ", "))
}

func registerPasswordFile(cmd *cobra.Command, path *string) {
	cmd.Flags().StringVar(path, "password-file", "", "`file` with the password on one line")
}

// missingFile says what to do if a password file does not exist.
type missingFile bool

const (
	createIfMissing missingFile = true
	mustExist       missingFile = false
)

// passwordHash returns the SHA-256 of the password in a file, in hexadecimal. A new password is on
// the disk before any group has it, so that a repeated command uses the same one.
func (a *app) passwordHash(path string, missing missingFile) (string, error) {
	if path == "" {
		return "", usageError("specify --password-file FILE; a file that does not exist is created with a random password")
	}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) && missing == createIfMissing {
		text = []byte(rand.Text() + rand.Text() + "\n")
		if err = createPrivateFile(path, text); err == nil {
			fmt.Fprintf(a.err, "wrote a new password to %s\n", path)
		}
	}
	if err != nil {
		return "", fmt.Errorf("--password-file: %w", err)
	}
	password := strings.TrimRight(string(textfile.ToUTF8(text)), "\r\n")
	if password == "" || strings.ContainsAny(password, "\r\n") {
		return "", usageError("%s must contain one line with the password", path)
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte(password))), nil
}

// createPrivateFile durably writes a file that must not exist yet, with mode 0600.
func createPrivateFile(path string, content []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return durable.SyncDir(vfs.Default, filepath.Dir(path))
}
