// Package textfile decodes text files that an editor may have saved with a byte order mark.
package textfile

import (
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ToUTF8 removes a byte order mark from b, and converts b to UTF-8 if the mark indicates UTF-16. It
// changes nothing else, because trailing spaces may be intentional and a password may be any bytes.
func ToUTF8(b []byte) []byte {
	// The decoder never fails: it replaces invalid UTF-16 with U+FFFD.
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), b)
	return text
}
