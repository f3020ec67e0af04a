//go:build unix

package redisdir

import (
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

func inodeOf(path string) (inode, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return inode{}, &fs.PathError{Op: "stat", Path: path, Err: err}
	}
	return inode{
		Number: st.Ino, Born: birthTime(path), Modified: st.Mtim.Nano(), Changed: st.Ctim.Nano(),
		Size: st.Size, Mode: uint32(st.Mode), User: st.Uid, Group: st.Gid, Links: uint64(st.Nlink),
	}, nil
}

func lockExclusively(f *os.File) error { return unix.Flock(int(f.Fd()), unix.LOCK_EX) }
