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
	"repld/internal/base/textfile"
	"repld/internal/operate/admin"
	"repld/internal/operate/setup"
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
each node removes the line from its file, and reloads. All data nodes must be up for that.

With --dir, also update the folder of replctl init: the user's files get the password, and the nodes'
users.acl lose its line. The former files stay in DIR/before-rotation.N. If no node is reachable from
that machine, copy FILE there after step 1, and add --folder-only, which checks nothing.`

func (a *app) userRotateCmd() *cobra.Command {
	var file, dir string
	var finish, force, folderOnly bool
	cmd := &cobra.Command{
		Use: "rotate NAME", Short: "Replace a password, with an overlap", Long: rotateHelp,
		Example: "  replctl user rotate billing --password-file new.password\n" +
			"  replctl user rotate billing --password-file new.password --finish\n" +
			"  replctl user rotate billing --password-file new.password --dir shop --folder-only",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if force && !finish {
				return usageError("--force needs --finish")
			}
			if folderOnly && dir == "" {
				return usageError("--folder-only needs --dir")
			}
			if dir != "" && a.group != "" {
				return usageError("the folder has one password for all groups: leave out --group or --dir")
			}
			r := rotation{file: file, dir: dir, finish: finish}
			r.User, r.Partial, r.Force = args[0], a.group != "", force
			if folderOnly {
				return a.rotateInFolder(r)
			}
			return a.withGroups(cmd.Context(), func(ctx context.Context, groups []admin.Group) error {
				r.Groups = groups
				return a.rotate(ctx, r)
			})
		},
	}
	registerPasswordFile(cmd, &file)
	cmd.Flags().BoolVar(&finish, "finish", false, "remove all passwords but that in --password-file")
	cmd.Flags().StringVar(&dir, "dir", "", "`folder` of replctl init in which to replace the password too")
	cmd.Flags().BoolVar(&folderOnly, "folder-only", false, "with --dir, contact no node")
	cmd.Flags().BoolVar(&force, "force", false, "with --finish, close the connections that use another password")
	cmd.MarkFlagsMutuallyExclusive("folder-only", "finish")
	return cmd
}

// rotation is one step of replctl user rotate.
type rotation struct {
	userchange.Rotation
	file, dir string
	finish    bool
	folder    *setup.PasswordChange // nil without dir
}

// prepareRotation reads the password, and checks the folder before any node is changed.
func (a *app) prepareRotation(r *rotation, missing missingFile) error {
	password, err := a.readPassword(r.file, missing)
	r.Hash = hashOf(password)
	if err == nil && r.dir != "" {
		r.folder, err = setup.PlanPasswordChange(r.dir, r.User, password)
	}
	return err
}

// checkFolder refuses the folder of another cluster, whose users would get this one's password.
func checkFolder(ctx context.Context, dir string, groups []admin.Group) error {
	if dir == "" {
		return nil
	}
	cluster, err := setup.ClusterOf(dir)
	if err != nil {
		return err
	}
	statuses, errs := admin.StatusOfGroups(ctx, groups, true)
	i := slices.Index(errs, nil)
	if i < 0 {
		return admin.JoinGroupErrors(groups, errs)
	}
	if own := statuses[i].Cluster; own != cluster {
		return admin.RefusedErrorf("no user was changed: %s belongs to the cluster %s, but the node to %s; "+
			"set --dir to the folder of %s", dir, cluster, own, own)
	}
	return nil
}

func (a *app) rotate(ctx context.Context, r rotation) error {
	if err := checkFolder(ctx, r.dir, r.Groups); err != nil {
		return err
	}
	step, missing := a.beginRotation, createIfMissing
	if r.finish {
		step, missing = a.finishRotation, mustExist
	}
	if err := a.prepareRotation(&r, missing); err != nil {
		return err
	}
	if err := step(ctx, r); err != nil {
		return err
	}
	if r.folder != nil {
		return a.updatePasswordFiles(r, "only the cluster's name shows that "+r.dir+" belongs to this cluster")
	}
	// With one group's password, the folder would lock the application out of the other groups.
	if !r.finish && !r.Partial {
		fmt.Fprintf(a.err, "to update the folder of replctl init, run this there:\n  %s\n", commandLine{
			"replctl", "user", "rotate", r.User, "--password-file", r.file, "--dir", "FOLDER", "--folder-only",
		})
	}
	return nil
}

// rotateInFolder cannot check that the cluster has the user and the password.
func (a *app) rotateInFolder(r rotation) error {
	// A new password, which no node has, would lock the application out.
	if err := a.prepareRotation(&r, mustExist); err != nil {
		return err
	}
	return a.updatePasswordFiles(r, fmt.Sprintf(
		"no node was asked whether %s has this password in the cluster %s", r.User, r.folder.Cluster))
}

// updatePasswordFiles keeps the former files, because they may have the only copy of a password and
// rules that work. doubt says why the change may be wrong.
func (a *app) updatePasswordFiles(r rotation, doubt string) error {
	saved, err := r.folder.SaveFormer()
	if err != nil {
		return err
	}
	if saved != "" {
		fmt.Fprintf(a.err, "%s; if it does, delete %s, and otherwise undo the change:\n  %s\n",
			doubt, saved, commandLine{"cp", "-R", saved + "/.", r.dir})
	}
	changed, err := r.folder.Apply()
	for _, path := range changed {
		fmt.Fprintln(a.err, "updated", path)
	}
	if err == nil && changed == nil {
		fmt.Fprintln(a.err, r.dir, "is up to date")
	}
	return err
}

func (a *app) finishRotation(ctx context.Context, r rotation) error {
	change, err := r.Finish(ctx)
	if err != nil {
		return err
	}
	return a.changeUsers(ctx, r.Groups, "removed the other passwords of", change)
}

func (a *app) beginRotation(ctx context.Context, r rotation) error {
	change, err := r.Begin(ctx, func() {
		fmt.Fprintln(a.err, r.User, "is now a replicated user, and no longer in the nodes' ACL files")
	})
	if err == nil {
		err = a.changeUsers(ctx, r.Groups, "added the password to", change)
	}
	if err != nil {
		return err
	}
	if nodes := r.RemoveOverriddenLines(ctx); len(nodes) > 0 {
		a.warn(fmt.Sprintf("client.acl_file on %s still has a line for %s. It has no effect, but would "+
			"after a downgrade to 0.9.0: remove it, and reload", strings.Join(nodes, ", "), r.User))
	}
	fmt.Fprintf(a.err, "reconnect the clients of %s with the password in %s, "+
		"then repeat this command with --finish\n", r.User, r.file)
	return nil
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

// passwordHash returns the hash of the password that [app.readPassword] reads.
func (a *app) passwordHash(path string, missing missingFile) (string, error) {
	password, err := a.readPassword(path, missing)
	return hashOf(password), err
}

// hashOf returns the SHA-256 of a password, in hexadecimal.
func hashOf(password string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(password))) }

// readPassword returns the password in a file. A new password is on the disk before any group has
// it, so that a repeated command uses the same one.
func (a *app) readPassword(path string, missing missingFile) (string, error) {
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
	return password, nil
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
