//go:build integration

package replicate

import (
	"encoding/binary"
	"errors"
	"net"
	"testing"
	"time"
)

// A message that arrives too slowly times out, even if bytes keep arriving (W7).
// Faults: W7 (a byte at a time)
func TestSlowMessageTimesOut(t *testing.T) {
	a, b := net.Pipe()
	defer a.Close()
	defer b.Close()
	go func() {
		_, _ = a.Write(binary.LittleEndian.AppendUint32([]byte{byte(msgFrame)}, 100))
		for {
			if _, err := a.Write([]byte{0}); err != nil {
				return
			}
			<-time.After(time.Millisecond)
		}
	}()
	r := newMsgReader(&deadlineConn{Conn: b, idle: time.Second, write: 20 * time.Millisecond}, 64, 1024)
	_, _, err := r.next()
	var timeout net.Error
	if !errors.As(err, &timeout) || !timeout.Timeout() {
		t.Fatalf("got %v", err)
	}
}
