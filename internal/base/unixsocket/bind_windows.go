package unixsocket

import (
	"errors"
	"io/fs"
	"net"
)

// bindAndListen fails, because Windows has no permission bits. Only clients run there.
func bindAndListen(string, fs.FileMode) (net.Listener, error) { return nil, errors.ErrUnsupported }
