//go:build integration

package node

import (
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"repld/test/support/bubble"
)

// Clients that wait for push messages learn that their node is isolated.
func TestIsolatedNodeNotifiesClients(t *testing.T) {
	for _, role := range []string{"active", "standby"} {
		t.Run(role, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) { testIsolatedNodeNotifiesClients(t, role) })
		})
	}
}

func testIsolatedNodeNotifiesClients(t *testing.T, role string) {
	c, f, name, standby := forwardingCluster(t)
	if role == "standby" {
		name = standby
	}
	m := c.nodes[name]
	idle, busy, subscriber, reader := m.trackingClient(t), m.trackingClient(t), m.client(t), m.client(t)
	subscriber.send("SUBSCRIBE c")
	reader.send("XREAD BLOCK 0 STREAMS repld:log $")
	if err := idle.skipTo("invalidate", 2*time.Second); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("before the fault: %v", err)
	}
	f.isolate(name, c.others(name)...)
	defer f.heal()
	busy.send("GET other\r\nSET other 1") // never answered
	requireNoError(t, idle.skipTo("invalidate", m.o.Failover.Lease))
	requireNoError(t, busy.skipTo("invalidate", 10*time.Millisecond))
	requireNoError(t, reader.skipTo("-MASTERDOWN", 15*time.Second))
	if err := subscriber.skipTo("message", 5*time.Second); !errors.Is(err, io.EOF) {
		t.Errorf("subscriber: %v, want a closed connection", err)
	}
}

// R21: watching or blocked clients cannot exhaust the forwarding links or the streams between
// nodes.
func TestClientsCannotExhaustLinks(t *testing.T) { bubble.Test(t, testClientsCannotExhaustLinks) }
func testClientsCannotExhaustLinks(t *testing.T) {
	c, _, _, standby := forwardingCluster(t)
	m := c.nodes[standby]
	for range 300 {
		if m.client(t).ask("WATCH k", "+OK"); t.Failed() {
			return
		}
	}
	for range 300 {
		m.client(t).send("BLPOP jobs 0")
	}
	time.Sleep(time.Second)
	m.client(t).ask("RPUSH jobs"+strings.Repeat(" job", 301), ":301")
	m.client(t).ask("LLEN jobs", ":1")
}
