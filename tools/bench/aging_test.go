package main

import (
	"bufio"
	"bytes"
	"errors"
	"net"
	"strings"
	"testing"
	"time"
)

func TestAgingSummary(t *testing.T) {
	r := agingReport{largeReport: largeReport{Systems: []string{nameRepld}}, Samples: []agingSample{
		{Series: seriesAll, Minute: 1, PerSecond: 1, CPU: 999, Memory: 999},
		{Series: seriesAll, Minute: 3, PerSecond: 300, CPU: 10, Memory: 90},
		{Series: seriesAll, Minute: 6, PerSecond: 100, CPU: 50, Memory: 110},
		{Series: seriesKvrocks, Minute: 14, PerSecond: 999},
		{Series: seriesAll, Minute: 16, PerSecond: 100, CPU: 30, Memory: 110, Disk: 1, Live: 1},
		{Series: seriesKvrocks, Minute: 17, PerSecond: 50},
		{Series: seriesNoCache, Minute: 20.1, PerSecond: 200, Disk: 5, Live: 2},
	}}
	r.summarize(20 * time.Minute)
	for _, want := range []string{
		"| processor time for each operation, last 5 minutes over minutes 2 to 6 | 1.50 |",
		"| memory of the node, last 5 minutes over minutes 2 to 6 | 1.10 |",
		"| rate over that of Kvrocks, last 5 minutes | 4 |",
		"| disk of the state over the live data, at the end | 2.50 |",
	} {
		if got := r.markdown(); !strings.Contains(got, want) {
			t.Errorf("no %q in %s", want, got)
		}
	}
}

// recordingConn keeps what is written to it.
type recordingConn struct {
	net.Conn
	sent bytes.Buffer
}

func (c *recordingConn) Write(b []byte) (int, error) { return c.sent.Write(b) }

func TestPipelineRepeatsRefusedCommands(t *testing.T) {
	conn := &recordingConn{}
	replies := "*2\r\n$1\r\na\r\n*1\r\n$2\r\nbc\r\n" + "-OOM full\r\n" + "*2\r\n$1\r\nd\r\n*1\r\n$2\r\nef\r\n" + "$-1\r\n"
	p := &pipeline{respConn: &respConn{Conn: conn, r: bufio.NewReader(strings.NewReader(replies))}}
	p.command("A", 0)
	if err := p.command("B", 1).numbered("k", 7).flush(); err != nil || p.refused != 1 || string(p.replyString(1)) != "ef" {
		t.Fatalf("%v, %d refused, reply %q", err, p.refused, p.text)
	}
	const b = "*2\r\n$1\r\nB\r\n$2\r\nk7\r\n"
	if got := conn.sent.String(); got != "*1\r\n$1\r\nA\r\n"+b+b {
		t.Errorf("sent %q", got)
	}
	p.command("C", 0).required()
	if err := p.flush(); !errors.Is(err, errReply) {
		t.Errorf("a null reply to a required command: %v", err)
	}
}
