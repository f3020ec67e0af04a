package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"strings"

	"github.com/redis/go-redis/v9"

	"repld/internal/base/platform"
	"repld/internal/base/textfile"
)

const maxPasswordBytes = 64 << 10

// usePasswordFile makes o log in with the node's client.password_file. The node's user controls
// that path, and replctl may run as root. The contents are therefore sent only to a process that
// could read them itself.
func usePasswordFile(o *redis.Options, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	text, err := io.ReadAll(io.LimitReader(f, maxPasswordBytes))
	if err != nil {
		return err
	}
	file, hasOwner := platform.FileOf(info)
	o.Password = strings.TrimRight(string(textfile.ToUTF8(text)), "\r\n")
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		node, err := platform.PeerCredentials(c)
		if err != nil || !hasOwner || node.UID != 0 && node.UID != file.UID {
			_ = c.Close()
			return nil, fmt.Errorf("%s does not belong to the node's user: set REDISCLI_AUTH", path)
		}
		return c, nil
	}
	return nil
}
