package replicate

import (
	"encoding/binary"
	"fmt"
	"net"

	"github.com/cespare/xxhash/v2"
)

// checksumConn adds checksums to a session or link that does not use TLS. Frames have their own
// checksums, but acks, heartbeats, fence requests and yamux headers do not, and one flipped bit in
// an ack could report records as durable that are not (W11, R1). All data is therefore sent in
// records, which are verified before any of their bytes are returned:
//
//	length u32 LE | hash u64 LE | bytes
//
// The hash is the xxhash64 of length and bytes, seeded with the hash of the previous record in the
// same direction, so lost, duplicated and reordered records are detected too. It does not protect
// against attackers. That requires TLS, which also detects these errors.
type checksumConn struct {
	net.Conn

	in struct { // owned by the reading goroutine
		seed uint64
		hash xxhash.Digest
		buf  []byte // received data: one record, and possibly more
		have int
		used int    // length of the last verified record in buf
		out  []byte // verified bytes that have not been read yet
		err  error  // sticky
	}
	out struct { // owned by the writing goroutine
		seed  uint64
		hash  xxhash.Digest
		heads []byte
		joint []byte
		bufs  net.Buffers
	}
}

const (
	recordHeaderSize    = 12
	maxRecordBytes      = 64 << 10 // small, because a record is buffered until it is complete
	recordCoalesceLimit = 64 << 10 // up to this size, header and data are copied into one buffer
	recordReadAhead     = 4 << 10  // size of the first read, which covers most records
)

func newChecksumConn(c net.Conn) *checksumConn {
	s := &checksumConn{Conn: c}
	s.in.buf = make([]byte, recordReadAhead)
	return s
}

// NetConn returns the underlying connection.
func (c *checksumConn) NetConn() net.Conn { return c.Conn }

// withChecksums wraps c after the handshake, unless TLS already protects it.
func (m *Mesh) withChecksums(c net.Conn) net.Conn {
	if m.o.Authenticate != nil {
		return c
	}
	return newChecksumConn(c)
}

func recordHash(d *xxhash.Digest, seed uint64, length, b []byte) uint64 {
	d.ResetWithSeed(seed)
	_, _ = d.Write(length) // never fails
	_, _ = d.Write(b)
	return d.Sum64()
}

// Read returns only bytes of complete, verified records. A timeout in the middle of a record loses
// no data.
func (s *checksumConn) Read(b []byte) (int, error) {
	for len(s.in.out) == 0 {
		if s.in.err == nil {
			s.in.err = s.fill()
		}
		if err := s.in.err; err != nil {
			if n, ok := err.(net.Error); ok && n.Timeout() {
				s.in.err = nil // may be tried again
			}
			return 0, err
		}
	}
	n := copy(b, s.in.out)
	s.in.out = s.in.out[n:]
	return n, nil
}

// fill reads and verifies the next record.
func (s *checksumConn) fill() error {
	in := &s.in
	in.have, in.used = copy(in.buf, in.buf[in.used:in.have]), 0
	size := 0
	for {
		want := recordReadAhead
		if in.have >= recordHeaderSize {
			n := binary.LittleEndian.Uint32(in.buf)
			if n == 0 || n > maxRecordBytes {
				return fmt.Errorf("%w: record of %d bytes: the data was corrupted in transit", ErrProtocol, n)
			}
			if size = recordHeaderSize + int(n); in.have >= size {
				break
			}
			want = size
		}
		if len(in.buf) < want {
			grown := make([]byte, min(2*want, recordHeaderSize+maxRecordBytes))
			copy(grown, in.buf[:in.have])
			in.buf = grown
		}
		n, err := s.Conn.Read(in.buf[in.have:want])
		in.have += n
		if err != nil && n == 0 {
			return err
		}
	}
	body := in.buf[recordHeaderSize:size]
	expected := binary.LittleEndian.Uint64(in.buf[4:])
	if got := recordHash(&in.hash, in.seed, in.buf[:4], body); got != expected {
		return fmt.Errorf("%w: record of %d bytes has hash %016x, not %016x: the data was corrupted in transit", ErrProtocol, len(body), got, expected)
	}
	in.seed, in.out, in.used = expected, body, size
	return nil
}

// Write splits b into records and sends them with as few writes as possible. After an error, the
// connection is unusable.
func (s *checksumConn) Write(b []byte) (int, error) {
	o := &s.out
	if len(b) == 0 {
		return 0, nil
	}
	if len(b) <= recordCoalesceLimit {
		o.joint = append(s.appendHeader(o.joint[:0], b), b...)
		if _, err := s.Conn.Write(o.joint); err != nil {
			return 0, err
		}
		return len(b), nil
	}
	records := (len(b) + maxRecordBytes - 1) / maxRecordBytes
	if cap(o.heads) < records*recordHeaderSize {
		// Allocate once, because o.bufs aliases it.
		o.heads = make([]byte, 0, records*recordHeaderSize)
	}
	o.heads, o.bufs = o.heads[:0], o.bufs[:0]
	for rest := b; len(rest) > 0; {
		n := min(len(rest), maxRecordBytes)
		at := len(o.heads)
		o.heads = s.appendHeader(o.heads, rest[:n])
		o.bufs = append(o.bufs, o.heads[at:], rest[:n])
		rest = rest[n:]
	}
	bufs := o.bufs // WriteTo consumes the slice
	if _, err := bufs.WriteTo(s.Conn); err != nil {
		return 0, err
	}
	return len(b), nil
}

// appendHeader appends the header of the record that carries b.
func (s *checksumConn) appendHeader(to, b []byte) []byte {
	at := len(to)
	to = binary.LittleEndian.AppendUint32(to, uint32(len(b)))
	s.out.seed = recordHash(&s.out.hash, s.out.seed, to[at:], b)
	return binary.LittleEndian.AppendUint64(to, s.out.seed)
}
