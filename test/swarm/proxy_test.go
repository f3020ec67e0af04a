//go:build e2e

package swarm

import (
	"bytes"
	"io"
	"net"
	"testing"
)

// proxyAsRedis returns an address at which the INFO of the node at target lacks repld_version.
func proxyAsRedis(t *testing.T, target string) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go relayAsRedis(client, target)
		}
	}()
	return listener.Addr().String()
}

func relayAsRedis(client net.Conn, target string) {
	defer client.Close()
	node, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	go func() {
		defer node.Close()
		_, _ = io.Copy(node, client)
	}()
	_, _ = io.Copy(versionRenamer{client}, node)
}

// versionRenamer relies on the reply to INFO being short enough to arrive in one piece.
type versionRenamer struct{ to io.Writer }

func (r versionRenamer) Write(p []byte) (int, error) {
	return r.to.Write(bytes.ReplaceAll(p, []byte("repld_version:"), []byte("other_version:")))
}
