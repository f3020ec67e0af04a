// Package textfile decodes text files that an editor may have saved with a byte order mark.
package textfile

import (
	"bytes"
	"encoding/binary"
	"unicode/utf16"
)

// ToUTF8 removes a byte order mark from b, and converts b to UTF-8 if the mark indicates UTF-16. It
// changes nothing else, because trailing spaces may be intentional.
func ToUTF8(b []byte) []byte {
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
