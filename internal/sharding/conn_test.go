package sharding

import (
	"bytes"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
)

func TestFailedHandshakeIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		o := twoGroupOptions("b")
		o.Logger = slog.New(slog.NewTextHandler(&log, nil))
		l := verifiedListener{conns: make(chan net.Conn, 1)}
		own, peer := net.Pipe()
		_ = peer.Close()
		l.conns <- own
		close(l.conns)
		NewDirectory(o).verifyConns(t.Context(), verifiedListener{l, make(chan net.Conn)})
		if !strings.Contains(log.String(), "inbound handshake with the slot directory failed") {
			t.Errorf("the log has:\n%s", &log)
		}
	})
}
