//go:build integration

package daemon

import (
	"log/slog"
	"net"
	"testing"

	"repld/internal/operate/config"
)

func TestOnlyNodesOnOneMachineTakeNextMonitoringPort(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = taken.Close() }()
	for peer, starts := range map[string]bool{"127.0.0.2:7600": true, "192.0.2.12:7600": false} {
		c := new(config.Config)
		c.Peers = []config.Peer{{Name: "b", Addr: peer}}
		c.Admin.HTTP = taken.Addr().String()
		l, err := listenForMonitoring(c, slog.New(slog.DiscardHandler))
		if (err == nil) != starts {
			t.Errorf("with a peer at %s: %v", peer, err)
		}
		if err == nil {
			_ = l.Close()
		}
	}
}
