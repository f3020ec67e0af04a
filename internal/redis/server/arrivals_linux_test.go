//go:build integration && !portable

package server

import (
	"fmt"
	"net"
	"path/filepath"
	"testing"
)

// R25: a command does not overtake a SUBSCRIBE that the agent has received but not read yet.
func TestAgentOrdersUnreadSubscription(t *testing.T) {
	_, nodePath := startServer(t, Options{Backend: newFake(t)})
	agent, _ := newTestAgent(t, streamOf(t, dial(t, nodePath)))
	l, err := net.Listen("unix", filepath.Join(t.TempDir(), "agent"))
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = agent.ServeAsActive(l, false) }() // until the agent closes
	subscriber, publisher := dial(t, l.Addr().String()), dial(t, l.Addr().String())
	subscriber.pipeline("SUBSCRIBE first", "UNSUBSCRIBE first")
	missed := 0
	for i := range 1000 {
		subscriber.send(fmt.Sprintf("SUBSCRIBE r%d\r\n", i))
		if publisher.do(fmt.Sprintf("PUBLISH r%d done", i)) == ":1" {
			subscriber.reply()
		} else {
			missed++
		}
		subscriber.reply()
		subscriber.do("UNSUBSCRIBE")
	}
	// The order is not kept if this process stalls for maxArrivalDelay.
	if missed > 2 {
		t.Errorf("%d of 1000 messages have overtaken their subscription", missed)
	}
}
