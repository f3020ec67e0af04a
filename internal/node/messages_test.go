package node

import (
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"repld/test/bubble"
)

// talker is a client's connection.
type talker struct {
	net.Conn
	t *testing.T
}

func (w talker) say(request string) {
	w.t.Helper()
	_ = w.SetDeadline(time.Now().Add(patience))
	if _, err := io.WriteString(w, request); err != nil {
		w.t.Fatal(err)
	}
}

// expect checks that want is the next data on the connection.
func (w talker) hear(want string) {
	w.t.Helper()
	got := make([]byte, len(want))
	if n, err := io.ReadFull(w, got); err != nil || string(got) != want {
		w.t.Fatalf("got %q (%v), want %q", got[:n], err, want)
	}
}

func message(text string) string {
	return fmt.Sprintf("*3\r\n$7\r\nmessage\r\n$1\r\nn\r\n$%d\r\n%s\r\n", len(text), text)
}

// A message published on any node reaches the subscribers on all nodes in the same order.
// Subscriptions survive a change of the active.
func TestMessagesOnAllNodes(t *testing.T) { bubble.Test(t, testMessagesOnAllNodes) }
func testMessagesOnAllNodes(t *testing.T) {
	c := three(t, func(_ string, o *Options) { o.Forward = true })
	var listeners []talker
	writers := map[string]talker{}
	for name, m := range c.nodes {
		dial := m.serve(t)
		l := talker{dial(), t}
		l.say("SUBSCRIBE n\r\n")
		l.hear("*3\r\n$9\r\nsubscribe\r\n$1\r\nn\r\n:1\r\n")
		listeners = append(listeners, l)
		writers[name] = talker{dial(), t}
	}
	counted := func() { // waits until PUBLISH counts the subscribers of all nodes
		until(t, func() error {
			w := writers["b"]
			w.say("PUBSUB NUMSUB n\r\n")
			head := "*2\r\n$1\r\nn\r\n:"
			w.hear(head)
			got := make([]byte, 3)
			if _, err := io.ReadFull(w, got); err != nil || string(got) != "3\r\n" {
				return fmt.Errorf("%q listeners, %v", got, err)
			}
			return nil
		})
	}
	for i, name := range []string{"a", "b", "c", "a"} {
		text := fmt.Sprint(i)
		writers[name].say("PUBLISH n " + text + "\r\n")
		got := make([]byte, 4) // the number of receivers
		if _, err := io.ReadFull(writers[name], got); err != nil {
			t.Fatal(err)
		}
		for _, l := range listeners {
			l.hear(message(text))
		}
	}
	c.promote("b")
	counted()
	for _, name := range []string{"a", "b", "c"} {
		writers[name].say("PUBLISH n " + name + "\r\n")
		writers[name].hear(":3\r\n")
		for _, l := range listeners {
			l.hear(message(name))
		}
	}
	// Roster updates that do not change the active leave the subscriber count intact.
	for range 200 {
		c.nodes["c"].group.Roster.Bump()
		writers["b"].say("PUBLISH n x\r\n")
		writers["b"].hear(":3\r\n")
	}
}
