package node

import (
	"io"
	"strings"
	"testing"

	"repld/test/support/bubble"
)

// skip reads up to and including text.
func (w rawClient) skip(text string) {
	w.t.Helper()
	var got strings.Builder
	for b := make([]byte, 1); !strings.HasSuffix(got.String(), text); got.Write(b) {
		if _, err := io.ReadFull(w, b); err != nil {
			w.t.Fatalf("got %q (%v), want %q", got.String(), err, text)
		}
	}
}

// Keyspace events reach subscribers on every node, regardless of where they were enabled and which
// node is active. So do tracking invalidations.
func TestEventsOnAllNodes(t *testing.T) { bubble.Test(t, testEventsOnAllNodes) }
func testEventsOnAllNodes(t *testing.T) {
	c := startThreeNodes(t, func(_ string, o *Options) { o.Forward = true })
	listeners, keepers, writers := map[string]rawClient{}, map[string]rawClient{}, map[string]rawClient{}
	for name, m := range c.nodes {
		dial := m.serve(t)
		listeners[name], keepers[name], writers[name] = rawClient{dial(), t}, rawClient{dial(), t}, rawClient{dial(), t}
		listeners[name].send("SUBSCRIBE __keyevent@0__:append __keyevent@0__:expired\r\n")
		listeners[name].skip(":2\r\n")
		keepers[name].send("HELLO 3\r\nCLIENT TRACKING ON\r\n")
		keepers[name].skip("+OK\r\n")
	}
	writers["b"].send("CONFIG SET notify-keyspace-events E$x\r\n")
	writers["b"].expect("+OK\r\n")
	for _, active := range []string{"a", "b"} {
		if active != "a" {
			c.promote(active)
		}
		for _, k := range keepers {
			k.send("STRLEN n\r\n")
			k.skip(":")
			k.skip("\r\n")
		}
		writers["c"].send("APPEND n x\r\nPEXPIRE n 1\r\n")
		writers["c"].skip("\r\n:1\r\n")
		for name := range c.nodes {
			listeners[name].skip(":append\r\n$1\r\nn\r\n")
			listeners[name].skip(":expired\r\n$1\r\nn\r\n")
			keepers[name].expect(">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nn\r\n")
		}
	}
	writers["c"].send("CONFIG GET notify-keyspace-events\r\n")
	writers["c"].skip("$3\r\n$xE\r\n")
}

// The node deletes expired fields and publishes an event.
func TestFieldsExpired(t *testing.T) { bubble.Test(t, testFieldsExpired) }
func testFieldsExpired(t *testing.T) {
	c := newCluster(t, 0, nil, "a")
	c.start()
	until(t, func() error { return c.nodes["a"].set("k", "v") })
	dial := c.nodes["a"].serve(t)
	listener, writer := rawClient{dial(), t}, rawClient{dial(), t}
	listener.send("PSUBSCRIBE __keyevent@0__:*\r\n")
	listener.skip(":1\r\n")
	writer.send("CONFIG SET notify-keyspace-events Ehg\r\nHSET h f v g w\r\nHPEXPIRE h 1 FIELDS 1 f\r\nHPEXPIRE h 2 FIELDS 1 g\r\n")
	listener.skip(":hexpired\r\n$1\r\nh\r\n")
	listener.skip(":del\r\n$1\r\nh\r\n")
}
