package escape

import (
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// isUnsafe reports whether r must be escaped before it reaches a terminal.
func isUnsafe(r rune) bool { return r == utf8.RuneError || !unicode.IsPrint(r) }

// Line escapes line breaks and terminal control characters in s.
func Line(s string) string {
	if !strings.ContainsFunc(s, isUnsafe) {
		return s
	}
	var b strings.Builder
	for _, r := range s {
		switch {
		case r == '\n':
			b.WriteString(`\n`)
		case r == '\t':
			b.WriteString(`\t`)
		case r == utf8.RuneError:
			b.WriteRune(r) // an invalid byte, or U+FFFD itself
		default:
			writeRune(&b, r)
		}
	}
	return b.String()
}

// writeRune writes r, as a \u escape if it is unsafe. Runes above U+FFFF are escaped as a surrogate
// pair, as in JSON.
func writeRune(b *strings.Builder, r rune) {
	switch {
	case !isUnsafe(r):
		b.WriteRune(r)
	case r > 0xffff:
		high, low := utf16.EncodeRune(r)
		fmt.Fprintf(b, `\u%04x\u%04x`, high, low)
	default:
		fmt.Fprintf(b, `\u%04x`, r)
	}
}

// JSON escapes a JSON document for display on a terminal. Its meaning does not change, because
// unsafe runes occur only in strings.
func JSON(text []byte) []byte {
	if !strings.ContainsFunc(string(text), func(r rune) bool { return r != '\n' && isUnsafe(r) }) {
		return text
	}
	return []byte(escapeMultiline(string(text)))
}

// escapeMultiline escapes all unsafe runes except newlines and tabs.
func escapeMultiline(s string) string {
	var b strings.Builder
	for _, r := range s {
		if r == '\n' || r == '\t' || r == utf8.RuneError {
			b.WriteRune(r)
			continue
		}
		writeRune(&b, r)
	}
	return b.String()
}

// Writer returns a writer that escapes terminal control characters before it writes to w. Each
// Write must contain whole runes.
func Writer(w io.Writer) io.Writer { return writer{w} }

type writer struct{ w io.Writer }

// Write implements io.Writer.
func (w writer) Write(b []byte) (int, error) {
	if _, err := io.WriteString(w.w, escapeMultiline(string(b))); err != nil {
		return 0, err
	}
	return len(b), nil
}
