//go:build integration

package main

import (
	"bufio"
	"context"
	"io"
	"net"
	"strings"
	"testing"
)

// A watch resumes after its node has stopped. A node that is cut off ends it with an error that
// names the id to resume from.
func TestWatchOnIsolatedNode(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	go func() {
		for _, refusal := range []string{"ERR this connection is closed. Continue", "MASTERDOWN cut off"} {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			context.AfterFunc(t.Context(), func() { _ = conn.Close() }) // it may be left open
			replies := map[string]string{"XREAD": "-" + refusal + "\r\n"}
			for lines := bufio.NewScanner(conn); lines.Scan(); {
				_, _ = io.WriteString(conn, replies[strings.ToUpper(lines.Text())])
			}
		}
	}()
	var stderr strings.Builder
	code := execute(t.Context(), ioStreams{out: io.Discard, err: &stderr},
		[]string{"watch", "--url", "redis://" + l.Addr().String(), "--from", "7-1", "--timeout", "30s"})
	if code != 1 || !strings.Contains(stderr.String(), "MASTERDOWN cut off (--from 7-1)") {
		t.Errorf("exit code %d, stderr %q", code, stderr.String())
	}
}
