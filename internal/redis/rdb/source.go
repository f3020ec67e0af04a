package rdb

import (
	"hash/crc64"
	"io"
	"math"

	"repld/internal/base/largevalue"
)

// source is a buffered sequential reader that computes the checksum of the bytes it consumes.
type source struct {
	r         io.Reader
	buf       []byte
	at        int // index of the next unread byte in buf
	end       int
	summed    int    // crc includes buf[:summed]
	crc       uint64 // in the inverted form that crc64.Update uses
	bufOffset int64  // file offset of buf[0]
}

const bufferBytes = 64 << 10

func newSource(r io.Reader) *source {
	return &source{r: r, buf: make([]byte, bufferBytes), crc: math.MaxUint64}
}

// position returns the number of bytes consumed.
func (s *source) position() int64 { return s.bufOffset + int64(s.at) }

// checksum returns the checksum of the bytes consumed.
func (s *source) checksum() uint64 {
	s.crc = crc64.Update(s.crc, crcTable, s.buf[s.summed:s.at])
	s.summed = s.at
	return ^s.crc
}

// fill refills buf after it has been fully consumed.
func (s *source) fill() error {
	s.checksum()
	s.bufOffset += int64(s.at)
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

// takeFromFile reads n bytes from the file. The result grows as data arrives, so a corrupt length
// cannot allocate much more than the size of the file.
func (r *reader) takeFromFile(n uint64) []byte {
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
		if len(b)+len(more) > cap(b) {
			b = largevalue.Move(make([]byte, 0, nextCapacity(len(b)+len(more), n)), b)
		}
		b = append(b, more...)
		s.at += len(more)
	}
	return b
}

// nextCapacity returns a capacity for at least need bytes of a value of total bytes. The steps end
// exactly at total, and their sum exceeds it by a third.
func nextCapacity(need int, total uint64) uint64 {
	for total/4 >= uint64(need) {
		total /= 4
	}
	return total
}
