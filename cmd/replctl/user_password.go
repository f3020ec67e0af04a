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
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"repld/internal/base/durable"
	"repld/internal/base/textfile"
	"repld/internal/operate/admin"
	"repld/internal/operate/userchange"
)

const rotateHelp = `Replace the password of a user in three steps, during which no client is refused:

  1. replctl user rotate NAME --password-file FILE adds the password in FILE. If FILE does not exist, it
     is created with a random password. Both passwords now work.
  2. Give the new password to all clients, and have them reconnect.
  3. The same command with --finish removes all other passwords.

Use a new FILE for each rotation. Step 3 is refused while a connection is logged in with another
password, while a data node does not answer, and if FILE does not have the password that was added last.
--force overrides all three, and closes such connections; use it after a leak. The command cannot know of
a client that is not connected at that moment.

For a user of client.acl_file, such as those of replctl init, step 1 first makes it a replicated user:
each node removes the line from its file, and reloads. All data nodes must be up for that.`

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
			return a.withGroups(cmd.Context(), func(ctx context.Context, groups []admin.Group) error {
				missing := createIfMissing
				if finish {
					missing = mustExist
				}
				hash, err := a.passwordHash(file, missing)
				if err != nil {
					return err
				}
				r := userchange.Rotation{
					Groups: groups, Partial: a.group != "", User: args[0], Hash: hash, Force: force,
				}
				if !finish {
					return a.beginRotation(ctx, r, file)
				}
				change, err := r.Finish(ctx)
				if err != nil {
					return err
				}
				return a.changeUsers(ctx, groups, "removed the other passwords of", change)
			})
		},
	}
	registerPasswordFile(cmd, &file)
	cmd.Flags().BoolVar(&finish, "finish", false, "remove all passwords but that in --password-file")
	cmd.Flags().BoolVar(&force, "force", false, "with --finish, close the connections that use another password")
	return cmd
}

func (a *app) beginRotation(ctx context.Context, r userchange.Rotation, file string) error {
	change, err := r.Begin(ctx, func() {
		a.warn(r.User + " is now a replicated user. Also remove its line from users.acl in the " +
			"folder of replctl init and in your configuration management, " +
			"or a new or restored node accepts the old password. In that folder, users/" +
			r.User + "/password and connection.env still have the old password: update both")
	})
	if err == nil {
		err = a.changeUsers(ctx, r.Groups, "added the password to", change)
	}
	if err == nil {
		fmt.Fprintf(a.err, "reconnect the clients of %s with the password in %s, "+
			"then repeat this command with --finish\n", r.User, file)
	}
	return err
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
	if password != strings.TrimSpace(password) {
		a.warn("the password in " + path + " begins or ends with a space, which clients must send too")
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
