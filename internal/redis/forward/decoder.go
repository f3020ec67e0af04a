package forward

import (
	"encoding/binary"
	"fmt"
	"io"
)

// decoder reads the fields of a message. After the first error it returns zero values.
type decoder struct {
	r    io.Reader
	err  error
	word [8]byte
}

// uint reads a number of size bytes.
func (d *decoder) uint(size int) uint64 {
	clear(d.word[:])
	if d.fill(d.word[len(d.word)-size:]); d.err != nil {
		return 0
	}
	return binary.BigEndian.Uint64(d.word[:])
}

// text reads a string of n bytes, unless n exceeds limit.
func (d *decoder) text(n, limit uint64) string {
	if n > limit {
		d.err = fmt.Errorf("string of %d bytes exceeds the limit of %d", n, limit)
		return ""
	}
	b := make([]byte, n)
	d.fill(b)
	return string(b)
}

func (d *decoder) fill(b []byte) {
	if d.err == nil {
		_, d.err = io.ReadFull(d.r, b)
	}
}
