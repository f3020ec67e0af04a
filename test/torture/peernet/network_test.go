//go:build integration

package peernet

import (
	"encoding/binary"
	"io"
	"net"
	"testing"
	"time"

	"repld/test/support/freeport"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// With one direction blocked the request arrives. Its reply arrives after Heal, unless Disconnect
// has discarded it.
func TestBlockedReply(t *testing.T) {
	for disconnect, want := range map[bool]string{false: "reply", true: ""} {
		node, err := freeport.Listen()
		check(t, err)
		relay, err := freeport.Listen()
		check(t, err)
		check(t, relay.Close())
		n := New()
		t.Cleanup(n.Close)
		check(t, n.Attach("b", relay.Addr().String(), node.Addr().String()))
		n.Block("b", "a")

		a, err := net.Dial("tcp", relay.Addr().String())
		check(t, err)
		check(t, a.SetDeadline(time.Now().Add(time.Minute)))
		const body = `{"node":"a"}`
		head := binary.LittleEndian.AppendUint16([]byte("group"+prefaceMagic), uint16(len(body)))
		_, err = a.Write(append(head, body...))
		check(t, err)

		b, err := node.Accept()
		check(t, err)
		_, request, err := readPreface(b)
		check(t, err)
		if string(request) != string(head)+body {
			t.Errorf("the node received %q", request)
		}
		_, err = io.WriteString(b, "reply")
		check(t, err)
		check(t, b.Close())

		if disconnect {
			n.Disconnect("b", "a")
		}
		n.Heal()
		if got, err := io.ReadAll(a); err != nil || string(got) != want {
			t.Errorf("disconnect %t: got %q, %v, want %q", disconnect, got, err, want)
		}
		check(t, a.Close())
		check(t, node.Close())
	}
}
