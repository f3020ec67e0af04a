// Package saved reads text files as people's editors leave them.
package saved

import (
	"bytes"
	"encoding/binary"
	"unicode/utf16"
)

// Text is b without the mark that some editors put before a text, in UTF-8 also where the mark says UTF-16. Nothing else is changed: a blank at a line's end may be meant.
func Text(b []byte) []byte {
	if rest, ok := bytes.CutPrefix(b, []byte("\xef\xbb\xbf")); ok {
		return rest
	}
	var order binary.ByteOrder
	switch {
	case bytes.HasPrefix(b, []byte("\xff\xfe")):
		order = binary.LittleEndian
	case bytes.HasPrefix(b, []byte("\xfe\xff")):
		order = binary.BigEndian
	default:
		return b
	}
	units := make([]uint16, 0, len(b)/2)
	for b = b[2:]; len(b) >= 2; b = b[2:] {
		units = append(units, order.Uint16(b))
	}
	return []byte(string(utf16.Decode(units)))
}
