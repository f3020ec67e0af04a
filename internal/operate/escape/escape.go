package escape

import (
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// unsafe reports whether r must not reach a terminal as it is.
func unsafe(r rune) bool { return r == utf8.RuneError || !unicode.IsPrint(r) }

// Line is s without line ends and without what a terminal would obey.
func Line(s string) string {
	if !strings.ContainsFunc(s, unsafe) {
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
			b.WriteRune(r) // a byte that is no text, or the sign for one
		default:
			put(&b, r)
		}
	}
	return b.String()
}

// put writes r, as \u and its number if it is unsafe; what has a larger one as the two that JSON has for it.
func put(b *strings.Builder, r rune) {
	switch {
	case !unsafe(r):
		b.WriteRune(r)
	case r > 0xffff:
		high, low := utf16.EncodeRune(r)
		fmt.Fprintf(b, `\u%04x\u%04x`, high, low)
	default:
		fmt.Fprintf(b, `\u%04x`, r)
	}
}

// JSON is a JSON document that a terminal can show. It says the same: unsafe runes are in its strings only.
func JSON(text []byte) []byte {
	if !strings.ContainsFunc(string(text), func(r rune) bool { return r != '\n' && unsafe(r) }) {
		return text
	}
	return []byte(lines(string(text)))
}

// lines escapes all but line ends and tabs.
func lines(s string) string {
	var b strings.Builder
	for _, r := range s {
		if r == '\n' || r == '\t' || r == utf8.RuneError {
			b.WriteRune(r)
			continue
		}
		put(&b, r)
	}
	return b.String()
}

// Writer passes text on to w without what a terminal would obey. Each Write has whole runes.
func Writer(w io.Writer) io.Writer { return writer{w} }

type writer struct{ w io.Writer }

// Write implements io.Writer.
func (w writer) Write(b []byte) (int, error) {
	if _, err := io.WriteString(w.w, lines(string(b))); err != nil {
		return 0, err
	}
	return len(b), nil
}
