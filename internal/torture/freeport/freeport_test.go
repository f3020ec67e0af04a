//go:build integration

package freeport

import (
	"net"
	"testing"
)

// TestFoundOnce: a port that was found is not found again, though nobody listens there yet.
func TestFoundOnce(t *testing.T) {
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
	l, err = net.Listen("tcp", l.Addr().String()) // as the process does that it was found for
	if err != nil {
		t.Fatal(err)
	}
	_ = l.Close()
}
