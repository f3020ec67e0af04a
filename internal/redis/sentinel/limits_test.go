package sentinel

import (
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"repld/internal/base/connlimit"
)

// connectPipe returns a connection without a buffer to a new server, and what that logs.
func connectPipe(t *testing.T, o Options) (net.Conn, <-chan string) {
	logged := make(chan string, 10)
	o.LogLimiter = connlimit.NewLogLimiter(slog.New(slog.DiscardHandler), func(msg string, _ ...slog.Attr) { logged <- msg })
	s, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	near, far := net.Pipe()
	s.startConn(far)
	return near, logged
}

func TestEachLimitIsCountedAndLogged(t *testing.T) {
	long := strings.Repeat("x", 15<<10)
	for name, x := range map[string]struct{ send, reason, log string }{
		"large request":   {"*1\r\n$70000\r\n", "protocol", "protocol error"},
		"HTTP":            {"POST / HTTP/1.1\r\n", "protocol", "HTTP"},
		"partial request": {"*1\r\n", "timeout", "did not complete"},
		"much output":     {strings.Repeat("ECHO "+long+"\r\n", 200), "unread", "not reading"},
		"old output":      {"PING\r\n", "unread", "not reading"},
		"subscriptions":   {strings.ReplaceAll("SUBSCRIBE a_\r\nSUBSCRIBE b_\r\nSUBSCRIBE c_\r\n", "_", long), "subscriptions", "refused"},
	} {
		synctest.Test(t, func(t *testing.T) {
			counter := connlimit.Rejection{Listener: connlimit.Sentinel, Reason: x.reason}
			before := connlimit.Rejections()[counter]
			c, logged := connectPipe(t, Options{})
			_, _ = io.WriteString(c, x.send) // the server may close the connection
			msg := <-logged
			synctest.Wait()
			if n := connlimit.Rejections()[counter] - before; n != 1 || !strings.Contains(msg, x.log) {
				t.Errorf("%s: counted %d, logged %q", name, n, msg)
			}
		})
	}
}

// R29: a connection without a login waits for each reply, and loses none.
func TestNoRepliesQueueBeforeLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := connectPipe(t, Options{Password: "secret"})
		_ = c.SetWriteDeadline(time.Now().Add(time.Second))
		_, _ = io.WriteString(c, "PING\r\nAUTH secret\r\nPING\r\n")
		if _, err := io.WriteString(c, "PING\r\n"); !connlimit.IsTimeout(err) {
			t.Errorf("the server read on while a reply was unsent: %v", err)
		}
		const want = "-NOAUTH Authentication required.\r\n+OK\r\n+PONG\r\n"
		if got, err := io.ReadAll(io.LimitReader(c, int64(len(want)))); string(got) != want {
			t.Errorf("got %q, %v", got, err)
		}
	})
}
