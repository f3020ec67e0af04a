package admin

import (
	"fmt"
	"io/fs"
	"net"

	"repld/internal/base/unixsocket"
)

// Listen opens the admin socket at path with the given mode (0600, or with group access). It
// removes a stale socket file. It fails if the socket is in use or the file is not a socket.
func Listen(path string, mode fs.FileMode) (net.Listener, error) {
	l, err := unixsocket.Listen(path, mode)
	if err != nil {
		return nil, fmt.Errorf("admin socket: %w", err)
	}
	return l, nil
}
