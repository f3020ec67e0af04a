//go:build integration

package freeport

import (
	"net"
	"testing"
)

// TestPortIsReserved checks that a port is not allocated twice, even while it is unbound.
func TestPortIsReserved(t *testing.T) {
	l, err := Listen()
	if err != nil {
		t.Fatal(err)
	}
	port := l.Addr().(*net.TCPAddr).Port
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if again, err := listen(port); err == nil {
		_ = again.Close()
		t.Fatalf("port %d was found twice", port)
	}
	l, err = net.Listen("tcp", l.Addr().String()) // as the intended process would
	if err != nil {
		t.Fatal(err)
	}
	_ = l.Close()
}
