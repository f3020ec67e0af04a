//go:build !portable

package privatefs

import (
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// lock takes an open file description lock. It excludes the POSIX locks of Pebble and of release
// 0.9.0. Unlike those, it survives if the process opens and closes the file again, as a program
// that embeds a node does when it copies the data directory.
func (privateFS) lock(name string) (io.Closer, error) {
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		return nil, err
	}
	if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return lockedFile{f}, nil
}

type lockedFile struct{ f *os.File }

// Close unlocks first, because a child process that is just starting shares the description.
func (l lockedFile) Close() error {
	return errors.Join(unix.FcntlFlock(l.f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_UNLCK}), l.f.Close())
}
