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
type sealedConn struct {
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
	sealHead   = 12
	sealRecord = 64 << 10 // small, because a record is buffered until it is complete
	sealJoin   = 64 << 10 // up to this size, header and data are copied into one buffer
	sealAhead  = 4 << 10  // size of the first read, which covers most records
)

func newSealedConn(c net.Conn) *sealedConn {
	s := &sealedConn{Conn: c}
	s.in.buf = make([]byte, sealAhead)
	return s
}

// NetConn returns the underlying connection.
func (c *sealedConn) NetConn() net.Conn { return c.Conn }

// withChecksums wraps c after the handshake, unless TLS already protects it.
func (m *Mesh) seal(c net.Conn) net.Conn {
	if m.o.Authenticate != nil {
		return c
	}
	return newSealedConn(c)
}

func sealHash(d *xxhash.Digest, seed uint64, length, b []byte) uint64 {
	d.ResetWithSeed(seed)
	_, _ = d.Write(length) // never fails
	_, _ = d.Write(b)
	return d.Sum64()
}

// Read returns only bytes of complete, verified records. A timeout in the middle of a record loses
// no data.
func (s *sealedConn) Read(b []byte) (int, error) {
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
func (s *sealedConn) fill() error {
	in := &s.in
	in.have, in.used = copy(in.buf, in.buf[in.used:in.have]), 0
	size := 0
	for {
		want := sealAhead
		if in.have >= sealHead {
			n := binary.LittleEndian.Uint32(in.buf)
			if n == 0 || n > sealRecord {
				return fmt.Errorf("%w: record of %d bytes: the data was corrupted in transit", ErrProtocol, n)
			}
			if size = sealHead + int(n); in.have >= size {
				break
			}
			want = size
		}
		if len(in.buf) < want {
			grown := make([]byte, min(2*want, sealHead+sealRecord))
			copy(grown, in.buf[:in.have])
			in.buf = grown
		}
		n, err := s.Conn.Read(in.buf[in.have:want])
		in.have += n
		if err != nil && n == 0 {
			return err
		}
	}
	body := in.buf[sealHead:size]
	said := binary.LittleEndian.Uint64(in.buf[4:])
	if got := sealHash(&in.hash, in.seed, in.buf[:4], body); got != said {
		return fmt.Errorf("%w: record of %d bytes has hash %016x, not %016x: the data was corrupted in transit", ErrProtocol, len(body), got, said)
	}
	in.seed, in.out, in.used = said, body, size
	return nil
}

// Write splits b into records and sends them with as few writes as possible. After an error, the
// connection is unusable.
func (s *sealedConn) Write(b []byte) (int, error) {
	o := &s.out
	if len(b) == 0 {
		return 0, nil
	}
	if len(b) <= sealJoin {
		o.joint = append(s.head(o.joint[:0], b), b...)
		if _, err := s.Conn.Write(o.joint); err != nil {
			return 0, err
		}
		return len(b), nil
	}
	records := (len(b) + sealRecord - 1) / sealRecord
	if cap(o.heads) < records*sealHead {
		o.heads = make([]byte, 0, records*sealHead) // allocate once, because o.bufs aliases it
	}
	o.heads, o.bufs = o.heads[:0], o.bufs[:0]
	for rest := b; len(rest) > 0; {
		n := min(len(rest), sealRecord)
		at := len(o.heads)
		o.heads = s.head(o.heads, rest[:n])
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
func (s *sealedConn) head(to, b []byte) []byte {
	at := len(to)
	to = binary.LittleEndian.AppendUint32(to, uint32(len(b)))
	s.out.seed = sealHash(&s.out.hash, s.out.seed, to[at:], b)
	return binary.LittleEndian.AppendUint64(to, s.out.seed)
}
