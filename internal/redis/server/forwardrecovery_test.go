//go:build integration

package server

import (
	"net"
	"sync/atomic"
	"testing"
	"time"
)

// R21: a blocking pop whose request never arrived does not report a list with elements as empty,
// even if its timeout has passed by the time that the standby knows.
func TestLostPopRequestStillPops(t *testing.T) {
	p := newForwardingPair(t, Options{})
	p.direct.do("RPUSH jobs one")
	p.failFirstRequest(func(net.Conn, []byte) { <-time.After(time.Millisecond) })
	expect(t, p.client.pipeline("BLPOP jobs 0.001"), `["jobs" "one"]`)
}

// R21: an active drops the messages of a write whose outcome it does not know in time. The client
// gets -UNKNOWN, as on a direct connection, and not the saved count of receivers.
func TestDroppedMessageIsNotAcknowledged(t *testing.T) {
	p := newForwardingPair(t, Options{})
	p.direct.do("SUBSCRIBE c")
	var links atomic.Int64
	p.forwarder.set(false, func() (net.Conn, error) {
		p.state.stale.Store(links.Add(1) == 1) // the lease is back in time for a query
		return p.open()
	})
	reply := p.client.do(viaScript("PUBLISH c first"))
	expect(t, p.client.pipeline("PUBLISH c second"), ":1")
	if got := p.direct.reply(); got != `["message" "c" "first"]` && reply != "-"+unknownWrite {
		t.Errorf("the script was answered %s, but the first message is %s", reply, got)
	}
}
