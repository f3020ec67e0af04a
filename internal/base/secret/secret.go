// Package secret says which files may hold secrets, and hides those that stand where they are shown: in URLs, in the environment of other programs.
package secret

import (
	"fmt"
	"io/fs"
	"os"

	"repld/internal/base/system"
)

// Private reports why others than this process's user can read a file, nil if they cannot. A file of root's may be readable, not writable, for its group: Kubernetes mounts the
// secrets of a pod so, and a service that is not root can read them in no other way.
func Private(path string, info fs.FileInfo) error {
	if info.Mode().Type() != 0 {
		return fmt.Errorf("%s has to be a file with mode 0600, found %v", path, info.Mode())
	}
	open := info.Mode().Perm() & 0o077
	st, ok := system.FileOf(info)
	switch {
	case !system.Modes, open == 0, ok && st.UID == 0 && open == 0o040 && (st.GID != 0 || os.Geteuid() != 0):
		return nil
	}
	return fmt.Errorf("%s has to be a file with mode 0600 (or 0640 if root owns it), found %v: others can read it", path, info.Mode())
}
