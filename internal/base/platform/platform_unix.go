//go:build unix

package platform

import (
	"io/fs"
	"syscall"
)

// Modes reports whether a file's permission bits determine who may read it.
const Modes = true

// FileOf returns the Unix attributes of a file, or false if it is not an operating system file.
func FileOf(info fs.FileInfo) (File, bool) {
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return File{}, false
	}
	return File{UID: int(st.Uid), GID: int(st.Gid), Device: uint64(st.Dev), Inode: st.Ino}, true
}

// Umask sets the process's umask and returns the previous one.
func Umask(mask int) int { return syscall.Umask(mask) }

// OpenFiles returns the process's file descriptor limit.
func OpenFiles() int {
	limit := syscall.Rlimit{Cur: 1024}
	_ = syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) // cannot fail
	return int(min(limit.Cur, 1<<30))
}
