// Package unixsocket listens on unix domain sockets. It sets a socket's permissions before any
// client can connect, and never takes over the socket of a running process.
package unixsocket

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"
)

// ErrInUse means that another process listens at the path, or that the path is not a socket.
var ErrInUse = errors.New("socket path in use")

const (
	socketDirMode = 0o750
	probeTimeout  = time.Second
	listenBacklog = 1024
)

// Listen listens on a unix socket with the given permission bits. They are set between bind and
// listen, before any client can connect. A missing directory is created with mode 0750. An existing
// socket file is removed only if no process listens on it; that check has a timeout (R12). Closing
// the listener removes the file, unless it has been replaced.
func Listen(path string, mode fs.FileMode) (net.Listener, error) {
	address, release, err := shorten(path)
	if err != nil {
		return nil, err
	}
	defer release()
	if err := makeSocketDir(filepath.Dir(path)); err != nil {
		return nil, fmt.Errorf("directory of socket %s: %w", path, err)
	}
	if err := removeStale(path); err != nil {
		return nil, err
	}
	l, err := bindAndListen(address, mode)
	if err != nil {
		return nil, fmt.Errorf("listen on socket %s: %w", path, err)
	}
	own, err := os.Lstat(path)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("socket %s: %w", path, err), l.Close())
	}
	return &unixListener{Listener: l, path: path, own: own}, nil
}

// makeSocketDir creates dir with socketDirMode, regardless of the umask. An existing directory is
// left unchanged.
func makeSocketDir(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.MkdirAll(dir, socketDirMode); err != nil {
		return err
	}
	return os.Chmod(dir, socketDirMode)
}

// maxSocketPath is the kernel's limit without the zero byte: 107 on Linux, and 103 on macOS.
const maxSocketPath = len(syscall.RawSockaddrUnix{}.Path) - 1

// removeStale removes a socket file on which no process is listening.
func removeStale(path string) error {
	st, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("socket %s: %w", path, err)
	}
	if st.Mode()&fs.ModeSocket == 0 {
		return fmt.Errorf("%w: %s exists and is not a socket (%s)", ErrInUse, path, st.Mode())
	}
	conn, err := Dial(context.Background(), path, probeTimeout)
	if err == nil {
		_ = conn.Close()
		return fmt.Errorf("%w: another process answers at %s", ErrInUse, path)
	}
	if !errors.Is(err, syscall.ECONNREFUSED) {
		return fmt.Errorf("%w: cannot tell whether anyone listens at %s: %w", ErrInUse, path, err)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove stale socket %s: %w", path, err)
	}
	return nil
}

// unixListener removes its file when it is closed.
type unixListener struct {
	net.Listener
	path string
	own  fs.FileInfo
	once sync.Once
	err  error
}

// Addr returns the socket's path.
func (l *unixListener) Addr() net.Addr { return &net.UnixAddr{Name: l.path, Net: "unix"} }

func (l *unixListener) hasFile() bool {
	now, err := os.Lstat(l.path)
	return err == nil && os.SameFile(now, l.own)
}

// IsUnlinked reports whether l is a result of [Listen] that its path no longer leads to.
func IsUnlinked(l net.Listener) bool {
	own, ok := l.(*unixListener)
	return ok && !own.hasFile()
}

// Close stops listening and removes the file, unless it has been replaced. Further calls do
// nothing.
func (l *unixListener) Close() error {
	l.once.Do(func() {
		if l.hasFile() {
			l.err = os.Remove(l.path)
		}
		l.err = errors.Join(l.err, l.Listener.Close())
	})
	return l.err
}
