//go:build unix

package system

import (
	"io/fs"
	"syscall"
)

// Modes says that the mode of a file tells who may read it.
const Modes = true

// FileOf is false for a file that is not the kernel's.
func FileOf(info fs.FileInfo) (File, bool) {
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return File{}, false
	}
	return File{UID: int(st.Uid), GID: int(st.Gid), Device: uint64(st.Dev), Inode: st.Ino}, true
}

// Umask sets which permissions new files never get, and returns the ones before.
func Umask(mask int) int { return syscall.Umask(mask) }

// OpenFiles is how many descriptors this process may have.
func OpenFiles() int {
	limit := syscall.Rlimit{Cur: 1024}
	_ = syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) // fails for no process
	return int(min(limit.Cur, 1<<30))
}
