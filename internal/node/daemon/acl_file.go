package daemon

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
	"repld/internal/base/platform"
	"repld/internal/base/textfile"
	"repld/internal/operate/admin"
	"repld/internal/redis/acl"
	"repld/internal/redis/server"
)

// aclFile implements node.ACLFile.
type aclFile struct{ *daemon }

// CheckRemoval implements node.ACLFile.
func (f aclFile) CheckRemoval(name, rules string) error {
	return f.rewrite(name, rules, func(_, _ string) error { return nil })
}

// RemoveUser implements node.ACLFile.
func (f aclFile) RemoveUser(name, rules string) error {
	return f.rewrite(name, rules, func(next, path string) error {
		if err := os.Rename(next, path); err != nil {
			return err
		}
		defer f.process.Reload()
		return durable.SyncDir(vfs.Default, filepath.Dir(path))
	})
}

// rewrite writes the file without a user under a temporary name, and calls install with both paths.
func (f aclFile) rewrite(name, rules string, install func(next, path string) error) error {
	f.process.editingACL.Lock()
	defer f.process.editingACL.Unlock()
	path, err := filepath.EvalSymlinks(f.effectiveConfig.Load().Client.ACLFile)
	if err != nil {
		return err
	}
	raw, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	text := string(textfile.ToUTF8(raw))
	users, err := server.ParseACL(text)
	if err != nil && !errors.Is(err, acl.ErrNoUsers) {
		return fmt.Errorf("%s: %w", path, err)
	}
	// The user may be missing because another group, or an interrupted command, has removed it.
	if u := users.Get(name); u != nil && u.StoredRules() != rules {
		return admin.RefusedErrorf("user %s was changed in %s: reload the node", name, path)
	}
	next, err := writeBeside(path, acl.WithoutUser(text, name))
	if err == nil {
		err = install(next, path)
	}
	_ = os.Remove(next) // it is gone if it was installed
	if err != nil {
		return admin.RefusedErrorf("cannot change client.acl_file: %v; run replctl user adopt %s, "+
			"remove its line on each node, and reload", err, name)
	}
	return nil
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
