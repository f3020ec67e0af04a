// Package hyperloglog implements the Redis HyperLogLog format and commands. A HyperLogLog estimates
// the number of distinct elements in at most 12 KB.
package hyperloglog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"math/bits"
)

const (
	registers = 1 << indexBits
	indexBits = 14
	restBits  = 64 - indexBits
	width     = 6 // bits per register
	headerLen = 16
	denseLen  = headerLen + registers*width/8
	sparseMax = headerLen + 3000 // larger sketches use the dense encoding

	dense, sparse = 0, 1 // values of the encoding byte, which follows the magic
	// Flag in the last header byte: the cardinality that Redis caches there is out of date.
	stale = 0x80
)

var magic = []byte("HYLL")

// Errors returned by Decode.
var (
	ErrFormat  = errors.New("not a HyperLogLog")
	ErrCorrupt = errors.New("corrupted HyperLogLog")
)

// Sketch holds the registers of a HyperLogLog. The zero value is an empty sketch.
type Sketch struct {
	registers [registers]uint8
	dense     bool
}

// Decode parses a HyperLogLog in the Redis format.
func (s *Sketch) Decode(b []byte) error {
	*s = Sketch{}
	switch {
	case len(b) < headerLen || !bytes.HasPrefix(b, magic) || b[4] > sparse || b[4] == dense && len(b) != denseLen:
		return ErrFormat
	case b[4] == dense:
		s.dense = true
		for i := range s.registers {
			s.registers[i] = denseRegister(b, i)
		}
		return nil
	}
	at := 0
	for b = b[headerLen:]; len(b) > 0; b = b[1:] {
		n, value := 0, uint8(0)
		switch op := b[0]; {
		case op&0x80 != 0:
			n, value = int(op&3)+1, op>>2&0x1f+1
		case op&0x40 != 0:
			if len(b) < 2 {
				return ErrCorrupt
			}
			n = int(op&0x3f)<<8 + int(b[1]) + 1
			b = b[1:]
		default:
			n = int(op&0x3f) + 1
		}
		if at+n > registers {
			return ErrCorrupt
		}
		for i := 0; value != 0 && i < n; i++ {
			s.registers[at+i] = value
		}
		at += n
	}
	if at != registers {
		return ErrCorrupt
	}
	return nil
}

// Encode returns the sketch in the Redis format.
func (s *Sketch) Encode() []byte {
	b := make([]byte, headerLen, sparseMax+2)
	copy(b, magic)
	b[4], b[headerLen-1] = sparse, stale
	for i := 0; i < registers && !s.dense; {
		v, n := s.registers[i], 1
		for v == 0 && i+n+8 <= registers && binary.LittleEndian.Uint64(s.registers[i+n:]) == 0 {
			n += 8
		}
		for i+n < registers && s.registers[i+n] == v {
			n++
		}
		i += n
		switch {
		case v > 32:
			s.dense = true
		case v > 0:
			for ; n > 0; n -= 4 {
				b = append(b, 0x80|(v-1)<<2|byte(min(n, 4)-1))
			}
		case n > 64:
			b = append(b, 0x40|byte((n-1)>>8), byte(n-1))
		default:
			b = append(b, byte(n-1))
		}
		s.dense = s.dense || len(b) > sparseMax
	}
	if !s.dense {
		return b
	}
	b = newDense()
	for i, v := range s.registers {
		setDenseRegister(b, i, v)
	}
	return b
}

// locate returns the register of an element, and the least value that the element gives it.
func locate(element []byte) (index int, value uint8) {
	h := murmur(element)
	return int(h & (registers - 1)), uint8(bits.TrailingZeros64(h>>indexBits|1<<restBits)) + 1
}

// Add adds an element and reports whether that changed anything.
func (s *Sketch) Add(element []byte) bool {
	i, v := locate(element)
	if v <= s.registers[i] {
		return false
	}
	s.registers[i] = v
	return true
}

func (s *Sketch) addAll(elements [][]byte) (changed bool) {
	for _, element := range elements {
		changed = s.Add(element) || changed
	}
	return changed
}

// Merge makes s the union of s and o.
func (s *Sketch) Merge(o *Sketch) {
	s.dense = s.dense || o.dense
	for i, v := range o.registers {
		s.registers[i] = max(s.registers[i], v)
	}
}

// Count estimates the number of elements, by Ertl's "New cardinality estimation algorithms for
// HyperLogLog sketches".
func (s *Sketch) Count() int64 {
	var histogram [64]float64
	for _, v := range s.registers {
		histogram[v]++
	}
	const m = registers
	z := m * tau((m-histogram[restBits+1])/m)
	for i := restBits; i >= 1; i-- {
		z = (z + histogram[i]) * 0.5
	}
	z += m * sigma(histogram[0]/m)
	return int64(math.Round(1 / (2 * math.Ln2) * m * m / z))
}

func sigma(x float64) float64 {
	if x == 1 {
		return math.Inf(1)
	}
	y, z := 1.0, x
	for before := math.NaN(); z != before; y += y {
		x *= x
		before = z
		z += x * y
	}
	return z
}

func tau(x float64) float64 {
	if x == 0 || x == 1 {
		return 0
	}
	y, z := 1.0, 1-x
	for before := math.NaN(); z != before; {
		x = math.Sqrt(x)
		before = z
		y *= 0.5
		z -= (1 - x) * (1 - x) * y
	}
	return z / 3
}

// murmur is MurmurHash64A with the seed of Redis.
func murmur(b []byte) uint64 {
	const m, r = 0xc6a4a7935bd1e995, 47
	h := uint64(0xadc83b19) ^ uint64(len(b))*m
	for ; len(b) >= 8; b = b[8:] {
		k := binary.LittleEndian.Uint64(b) * m
		k = (k ^ k>>r) * m
		h = (h ^ k) * m
	}
	if len(b) > 0 {
		var tail [8]byte
		copy(tail[:], b)
		h = (h ^ binary.LittleEndian.Uint64(tail[:])) * m
	}
	h = (h ^ h>>r) * m
	return h ^ h>>r
}
