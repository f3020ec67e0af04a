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

// hear expects what comes next.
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

// What is published on any node reaches those who listen on all nodes, in one order, and they stay when the active changes.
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
	counted := func() { // by PUBLISH, on all nodes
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
		got := make([]byte, 4) // how many were told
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
	// News that leave the active in its place take no listener off its count.
	for range 200 {
		c.nodes["c"].group.Roster.Bump()
		writers["b"].say("PUBLISH n x\r\n")
		writers["b"].hear(":3\r\n")
	}
}
