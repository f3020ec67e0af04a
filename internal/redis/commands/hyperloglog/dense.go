package hyperloglog

import (
	"bytes"
	"encoding/binary"

	"repld/internal/base/chunkpool"
)

const registerMask = 1<<width - 1

// isDense reports whether b is a valid HyperLogLog in the dense encoding.
func isDense(b []byte) bool { return len(b) == denseLen && bytes.HasPrefix(b, magic) && b[4] == dense }

func newDense() []byte { return setDenseHeader(make([]byte, denseLen)) }

func setDenseHeader(b []byte) []byte {
	clear(b[:headerLen])
	copy(b, magic)
	b[headerLen-1] = stale
	return b
}

// denseWord returns two bytes that contain a register, and its offset in them.
func denseWord(b []byte, index int) (word []byte, shift int) {
	bit := 8*headerLen + index*width
	first := min(bit/8, denseLen-2)
	return b[first:], bit - 8*first
}

func denseRegister(b []byte, index int) uint8 {
	word, shift := denseWord(b, index)
	return uint8(binary.LittleEndian.Uint16(word)>>shift) & registerMask
}

func setDenseRegister(b []byte, index int, value uint8) {
	word, shift := denseWord(b, index)
	others := binary.LittleEndian.Uint16(word) &^ (registerMask << shift)
	binary.LittleEndian.PutUint16(word, others|uint16(value)<<shift)
}

// addToDense returns a copy of b with the elements, or nil if they change no register.
func addToDense(b []byte, elements [][]byte) (changed []byte) {
	for _, element := range elements {
		i, v := locate(element)
		if v <= denseRegister(b, i) {
			continue
		}
		if changed == nil {
			changed = setDenseHeader(append(chunkpool.Get(denseLen), b...))
			b = changed
		}
		setDenseRegister(changed, i, v)
	}
	return changed
}
