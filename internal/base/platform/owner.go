package platform

import (
	"os"
	"path/filepath"
)

// InheritOwner gives a file that root has just created to the owner of its directory. It does
// nothing for other users, and where the file system does not allow it.
func InheritOwner(path string) {
	if os.Geteuid() != 0 {
		return
	}
	info, err := os.Stat(filepath.Dir(path))
	if err != nil {
		return
	}
	if dir, ok := FileOf(info); ok && dir.UID != 0 {
		_ = os.Lchown(path, dir.UID, dir.GID)
	}
}
