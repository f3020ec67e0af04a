package rdb

import (
	"hash/crc64"
	"io"
	"math"
)

// source is a file that is read once, from the beginning to the end.
type source struct {
	r      io.Reader
	buf    []byte
	at     int // what is read next
	end    int
	summed int    // up to here buf is in crc
	crc    uint64 // as crc64.Update has it
	before int64  // bytes that buf no longer holds
}

const sourceBytes = 64 << 10

func newSource(r io.Reader) *source {
	return &source{r: r, buf: make([]byte, sourceBytes), crc: math.MaxUint64}
}

// position is how many bytes were read.
func (s *source) position() int64 { return s.before + int64(s.at) }

// sum is the checksum of all that was read.
func (s *source) sum() uint64 {
	s.crc = crc64.Update(s.crc, table, s.buf[s.summed:s.at])
	s.summed = s.at
	return ^s.crc
}

// fill reads on when buf has been read.
func (s *source) fill() error {
	s.sum()
	s.before += int64(s.at)
	s.at, s.end, s.summed = 0, 0, 0
	for range 100 {
		n, err := s.r.Read(s.buf)
		if s.end = n; n > 0 {
			return nil
		}
		if err == io.EOF {
			return io.ErrUnexpectedEOF
		}
		if err != nil {
			return err
		}
	}
	return io.ErrNoProgress
}

// fromFile takes bytes of the file. A length that is a lie costs no more memory than the file has bytes.
func (r *reader) fromFile(n uint64) []byte {
	if r.err != nil {
		return nil
	}
	s := r.src
	if n <= uint64(s.end-s.at) {
		b := make([]byte, n)
		s.at += copy(b, s.buf[s.at:s.end])
		return b
	}
	b := make([]byte, 0, min(n, 1<<20))
	for uint64(len(b)) < n {
		if s.at == s.end {
			if r.err = s.fill(); r.err != nil {
				return nil
			}
		}
		more := s.buf[s.at:][:min(uint64(s.end-s.at), n-uint64(len(b)))]
		b = append(b, more...)
		s.at += len(more)
	}
	return b
}
