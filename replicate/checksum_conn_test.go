package replicate

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"repld/test/support/seed"
)

// memConn writes to a buffer and reads from one.
type memConn struct {
	net.Conn
	in  io.Reader
	out bytes.Buffer
}

func (c *memConn) Read(b []byte) (int, error)  { return c.in.Read(b) }
func (c *memConn) Write(b []byte) (int, error) { return c.out.Write(b) }

// wireBytes returns the bytes that a checksumConn sends for the given writes.
func wireBytes(t *testing.T, pieces ...[]byte) []byte {
	t.Helper()
	m := &memConn{}
	c := newChecksumConn(m)
	for _, p := range pieces {
		if n, err := c.Write(p); n != len(p) || err != nil {
			t.Fatalf("wrote %d of %d: %v", n, len(p), err)
		}
	}
	return m.out.Bytes()
}

// TestChecksumConnRoundTrip checks that writes of any size arrive intact, however the network
// splits them.
func TestChecksumConnRoundTrip(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	var want []byte
	var pieces [][]byte
	for _, n := range []int{1, 12, recordCoalesceLimit, recordCoalesceLimit + 1, maxRecordBytes, maxRecordBytes + 1, 3*maxRecordBytes + 5, 256 << 10, 7} {
		p := make([]byte, n)
		for i := range p {
			p[i] = byte(rnd.Uint32())
		}
		pieces, want = append(pieces, p), append(want, p...)
	}
	for _, most := range []int{1, 7, 1000, 1 << 20} {
		c := newChecksumConn(&memConn{in: &slowReader{b: wireBytes(t, pieces...), most: most}})
		got, err := io.ReadAll(c)
		if err != nil || !bytes.Equal(got, want) {
			t.Fatalf("pieces of %d: %d bytes of %d, %v", most, len(got), len(want), err)
		}
	}
}

type slowReader struct {
	b    []byte
	most int
}

func (r *slowReader) Read(b []byte) (int, error) {
	if len(r.b) == 0 {
		return 0, io.EOF
	}
	n := copy(b[:min(len(b), r.most)], r.b)
	r.b = r.b[n:]
	return n, nil
}

// TestChecksumConnEveryBit checks that after any flipped bit, neither that record nor a later one
// is returned. The same applies to duplicated, dropped and reordered records (W11).
// Faults: W11 (every bit of the connection below a session without TLS; records repeated, lost and
// swapped)
func TestChecksumConnEveryBit(t *testing.T) {
	first, second := []byte("an ack: durable up to 4711"), []byte("a heartbeat: committed up to 4700")
	whole := wireBytes(t, first, second)
	one := recordHeaderSize + len(first)
	read := func(b []byte) ([]byte, error) { return io.ReadAll(newChecksumConn(&memConn{in: bytes.NewReader(b)})) }
	damaged := func(what string, b []byte, prefix []byte) {
		t.Helper()
		got, err := read(b)
		if !bytes.Equal(got, prefix) {
			t.Fatalf("%s: %q was believed", what, got)
		}
		if err == nil {
			t.Fatalf("%s: no error", what)
		}
	}
	for i := range whole {
		for bit := range 8 {
			b := bytes.Clone(whole)
			b[i] ^= 1 << bit
			want := first
			if i < one {
				want = nil
			}
			got, err := read(b)
			if !bytes.Equal(got, want) {
				t.Fatalf("bit %d of byte %d: %q was believed, %v", bit, i, got, err)
			}
			if err != nil && !errors.Is(err, ErrProtocol) {
				t.Fatalf("bit %d of byte %d: %v", bit, i, err)
			}
		}
	}
	damaged("repeated", append(bytes.Clone(whole[:one]), whole...), first)
	damaged("left out", whole[one:], nil)
	damaged("swapped", append(bytes.Clone(whole[one:]), whole[:one]...), nil)
}

// TestChecksumConnDeadline checks that a timeout in the middle of a record loses no data.
func TestChecksumConnDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer near.Close()
		defer far.Close()
		text := []byte("in two pieces")
		b := wireBytes(t, text)
		c := newChecksumConn(near)
		go func() { _, _ = far.Write(b[:len(b)/2]) }()
		got := make([]byte, 64)
		if err := c.SetReadDeadline(time.Now().Add(50 * time.Millisecond)); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Read(got); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("half of a record was read: %v", err)
		}
		if err := c.SetReadDeadline(time.Now().Add(20 * time.Second)); err != nil {
			t.Fatal(err)
		}
		go func() { _, _ = far.Write(b[len(b)/2:]) }()
		n, err := c.Read(got)
		if err != nil || !bytes.Equal(got[:n], text) {
			t.Fatalf("%q, %v", got[:n], err)
		}
	})
}

// FuzzSealedConn checks that no input makes a checksumConn panic, or buffer more than the input
// plus one record.
func FuzzSealedConn(f *testing.F) {
	m := &memConn{}
	c := newChecksumConn(m)
	_, _ = c.Write([]byte("hello"))
	seed.Add(f, m.out.Bytes())
	seed.Add(f, []byte{0xff, 0xff, 0xff, 0xff})
	f.Fuzz(func(t *testing.T, b []byte) {
		s := newChecksumConn(&memConn{in: bytes.NewReader(b)})
		_, _ = io.Copy(io.Discard, s)
		if cap(s.in.buf) > recordHeaderSize+maxRecordBytes {
			t.Fatalf("%d bytes held", cap(s.in.buf))
		}
	})
}
