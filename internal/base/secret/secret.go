// Package secret checks the permissions of files that contain secrets, and removes secrets from
// URLs and from the environment of child processes.
package secret

import (
	"fmt"
	"io/fs"
	"os"

	"repld/internal/base/platform"
)

// CheckFilePrivate returns an error if other users can access a file. As an exception, a file owned
// by root may be group-readable (but not group-writable). Kubernetes mounts a pod's secrets that
// way, and a non-root service could not read them otherwise.
func CheckFilePrivate(path string, info fs.FileInfo) error {
	if info.Mode().Type() != 0 {
		return fmt.Errorf("%s has to be a file with mode 0600, found %v", path, info.Mode())
	}
	open := info.Mode().Perm() & 0o077
	st, ok := platform.FileOf(info)
	switch {
	case !platform.Modes, open == 0, ok && st.UID == 0 && open == 0o040 && (st.GID != 0 || os.Geteuid() != 0):
		return nil
	}
	return fmt.Errorf("%s has to be a file with mode 0600 (or 0640 if root owns it), found %v: others can read it", path, info.Mode())
}
