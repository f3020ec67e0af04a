package psyncclient

import (
	"bytes"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"repld/test/support/seed"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		"redis://old": "redis://old:6379", "rediss://ann@[::1]:7": "rediss://[::1]:7", "redis://old:1/": "redis://old:1", "http://old": "want redis", "redis://a:b@old": "--password-file", "redis://old/3": "all databases", "redis://": "want redis",
		"redis://%zz": "invalid Redis address",
	} {
		s, err := ParseSource(text)
		if got := s.String(); err != nil && !strings.Contains(err.Error(), want) || err == nil && got != want {
			t.Errorf("%s: %s, %v; want %s", text, got, err, want)
		}
	}
}

// TestSpool checks that the reader gets all data in order and then the final error, whichever side
// is faster.
func TestSpool(t *testing.T) {
	here, there := net.Pipe()
	s, err := newSpool(here, t.TempDir(), nil)
	if err != nil {
		t.Fatal(err)
	}
	var sent bytes.Buffer
	for i := range 300 {
		sent.Write(bytes.Repeat([]byte{byte(i)}, i*40))
	}
	go func() {
		for b := sent.Bytes(); len(b) > 0; {
			n := min(len(b), 70_001)
			if _, err := there.Write(b[:n]); err != nil {
				return
			}
			b = b[n:]
		}
		_ = there.Close()
	}()
	got, err := io.ReadAll(s)
	if err != nil || !bytes.Equal(got, sent.Bytes()) {
		t.Errorf("%d of %d bytes, %v", len(got), sent.Len(), err)
	}
	s.close()
}

// closedConn is a closed connection that returns its remaining bytes together with EOF.
type closedConn struct {
	net.Conn
	left io.Reader
}

func (e closedConn) Read(b []byte) (int, error)    { return e.left.Read(b) }
func (closedConn) SetReadDeadline(time.Time) error { return io.ErrClosedPipe }

func TestSpoolKeepsTheLastBytes(t *testing.T) {
	s, err := newSpool(closedConn{left: iotest.DataErrReader(strings.NewReader("last"))}, t.TempDir(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer s.close()
	if got, err := io.ReadAll(s); string(got) != "last" || err != nil {
		t.Errorf("%q, %v", got, err)
	}
}

func TestSpoolWithoutDiskSpace(t *testing.T) {
	here, there := net.Pipe()
	full := errors.New("no room")
	s, err := newSpool(here, t.TempDir(), func(int64) error { return full })
	if err != nil {
		t.Fatal(err)
	}
	defer there.Close()
	for range 2 { // there is no reader yet
		if _, err := there.Write(make([]byte, 1000)); err != nil {
			t.Fatal(err)
		}
	}
	<-s.done
	if _, err := io.Copy(io.Discard, s); !errors.Is(err, full) {
		t.Errorf("%v, want that there is no room", err)
	}
	_ = here.Close()
	s.close()
}

// FuzzCommand checks that any input yields a command or an error, and that the reported size equals
// the bytes consumed.
func FuzzCommand(f *testing.F) {
	seed.Add(f, []byte("*2\r\n$3\r\nDEL\r\n$1\r\na\r\n"))
	seed.Add(f, []byte("\n*1\r\n$4\r\nPING\r\n"))
	seed.Add(f, []byte("*1\r\n$999999999999\r\n"))
	seed.Add(f, []byte("*-1\r\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		c := &Conn{}
		c.setReader(bytes.NewReader(b))
		total := int64(0)
		for {
			args, size, err := c.ReadCommand()
			if err != nil {
				return
			}
			if total += size; len(args) == 0 || total > int64(len(b)) || total != int64(len(b)-c.r.Buffered()) && len(b) < 60<<10 {
				t.Fatalf("%q: %d arguments, %d bytes", b, len(args), total)
			}
		}
	})
}
