package forward

import (
	"bytes"
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"repld/internal/base/membudget"
	"repld/test/support/seed"
)

const (
	goldenOpen   = "0000000000000001 01 000000"
	goldenData   = "0000000000000001 02 000001 2a"
	goldenEnd    = "0000000000000001 03 000000"
	goldenCredit = "0000000000000001 04 000004 00100000"
	goldenLeave  = "0000000000000001 05 000000"
	goldenClose  = "0000000000000001 06 000000"
)

// The frames match the package comment.
func TestFrameFormat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMux(nil, MuxOptions{})
		c := mustOpen(t, m)
		c.tryWrite([]byte("*"))
		c.expect(1 << 20)
		l, yes := &Link{Conn: c, channel: c}, func() bool { return true }
		l.BeginWait(Wait{Left: yes, KeepOpen: yes, Grace: replyMargin})
		l.CheckClient()
		l.EndWait()
		_ = c.CloseWrite()
		_ = c.Close()
		want := goldenOpen + goldenData + goldenCredit + goldenLeave + goldenEnd + goldenClose
		if !bytes.Equal(m.out.frames, unhex(t, want)) {
			t.Errorf("got %x, want %s", m.out.frames, want)
		}
	})
}

// streamOf returns a stream that has input, and then ends.
func streamOf(input []byte) net.Conn {
	near, far := net.Pipe()
	go func() {
		_, _ = near.Write(input)
		_ = near.Close()
	}()
	return far
}

func TestViolationsEndTheStream(t *testing.T) {
	fullWindow := "0000000000000001 02 010000" + strings.Repeat("00", initialWindow)
	for name, c := range map[string]struct {
		frames string
		want   error
	}{
		"none":                  {fullWindow + goldenCredit + goldenEnd + goldenClose, nil},
		"beyond the window":     {fullWindow + goldenData, errBeyondWindow},
		"too much credit":       {strings.Repeat(goldenCredit, 4), errLargeCredit},
		"short credit":          {"0000000000000001 04 000001 01", errUnexpectedFrame},
		"leave from the active": {goldenLeave, errUnexpectedFrame},
		"open from the active":  {"0000000000000002 01 000000", errUnexpectedFrame},
		"unknown channel":       {"0000000000000002 03 000000", errUnexpectedFrame},
		"unknown kind":          {"0000000000000001 07 000000", errUnexpectedFrame},
	} {
		m := newMux(streamOf(unhex(t, c.frames)), MuxOptions{})
		mustOpen(t, m)
		if err := m.readLoop(); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

// FuzzMux checks that any input ends the active's end of a Mux with all of its channels, which read
// and write meanwhile, and that their memory is returned.
func FuzzMux(f *testing.F) {
	seed.Add(f, unhex(f, goldenOpen+"0000000000000002 01 000000"+goldenData+goldenEnd+goldenCredit+goldenLeave+goldenClose))
	answer := make([]byte, 2*initialWindow)
	f.Fuzz(func(t *testing.T, input []byte) {
		synctest.Test(t, func(t *testing.T) {
			o := MuxOptions{Memory: membudget.New(membudget.Options{Total: 1 << 30})}
			var received atomic.Int64
			_ = ServeMux(streamOf(input), o, func(c *Channel) {
				go func() { _, _ = c.Write(answer) }()
				n, _ := io.Copy(io.Discard, c)
				received.Add(n)
			})
			if n := int(received.Load()); n > max(len(input)-2*frameHeader, 0) {
				t.Errorf("%d bytes of input became %d", len(input), n)
			}
			if n := o.Memory.Usage().Used(); n != 0 {
				t.Errorf("%d bytes stay charged", n)
			}
		})
	})
}
