//go:build !linux || portable

package replicate

import "net"

// Connections are tuned and measured on Linux only.

func tuned(c net.Conn) net.Conn { return c }
func wireOf(net.Conn) TCPStats  { return TCPStats{} }
