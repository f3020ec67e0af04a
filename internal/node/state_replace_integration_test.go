//go:build integration

package node

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"
)

// stalledClient returns a client that has sent a long pipeline of reads and does not read the
// replies.
func (m *testNode) stalledClient(t *testing.T, keys int) net.Conn {
	t.Helper()
	conn := m.serve(t)()
	var pipe bytes.Buffer
	for i := range 1000 {
		fmt.Fprintf(&pipe, "GET k%d\r\n", i%keys)
	}
	if _, err := conn.Write(pipe.Bytes()); err != nil {
		t.Fatal(err)
	}
	until(t, func() error {
		if m.server.Stats().Commands < 10 {
			return errors.New("the pipeline has not begun")
		}
		return nil
	})
	return conn
}

// A client that does not read neither blocks a state replacement nor stops the node (R12).
// Faults: H12 (a client that does not read)
func TestStateReplacedBesideSlowReader(t *testing.T) {
	realClocks(t)
	c := startThreeNodes(t, func(_ string, o *Options) {
		o.Limits.CommitTimeout = time.Second
		o.Client.MaxOutputBytes = 1 << 20 // so that the pipeline stops in its middle
	})
	for i := range 20 {
		c.nodes["a"].mustPut(t, fmt.Sprintf("k%d", i), strings.Repeat("v", 30000))
	}
	c.waitSettled("a")
	b := c.nodes["b"]
	b.stalledClient(t, 20)
	if err := b.group.Replacer.ReplaceState(t.Context(), "test", "a"); err != nil {
		t.Fatal(err)
	}
	until(t, func() error {
		if why := b.stateMissingReason(); why != "" {
			return errors.New(why)
		}
		return nil
	})
	c.waitSettled("a")
}
