//go:build integration

package daemon

import (
	"log/slog"
	"net"
	"path/filepath"
	"testing"
	"time"
)

func TestNotify(t *testing.T) {
	path, logger := filepath.Join(t.TempDir(), "n"), slog.New(slog.DiscardHandler)
	l, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	newSystemdNotifier(path, logger).send("READY=1", "STATUS=x")
	buf := make([]byte, 1024)
	if err := l.SetReadDeadline(time.Now().Add(10 * time.Second)); err != nil {
		t.Fatal(err)
	}
	if n, err := l.Read(buf); err != nil || string(buf[:n]) != "READY=1\nSTATUS=x" {
		t.Fatalf("got %q, %v", buf[:n], err)
	}
	newSystemdNotifier(path+"-gone", logger).send("READY=1") // the failure is only logged
	if newSystemdNotifier("", logger).enabled() {
		t.Fatal("enabled without a socket")
	}
}
