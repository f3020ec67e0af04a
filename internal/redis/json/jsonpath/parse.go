package jsonpath

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"repld/internal/redis/json/document"
)

// Limits of a path.
const (
	MaxBytes   = 64 << 10
	maxNesting = 32 // of filters, parentheses and negations
	maxIndex   = math.MaxInt32
)

// Parse parses a path of either dialect.
func Parse[S ~string | ~[]byte](input S) (*Path, error) {
	if len(input) > MaxBytes {
		return nil, fmt.Errorf("a path may have %d KiB", MaxBytes>>10)
	}
	text := string(input)
	if !utf8.ValidString(text) {
		return nil, errors.New("invalid path: it is not UTF-8")
	}
	p, path := parser{rest: text, length: len(text)}, &Path{Legacy: true}
	switch {
	case text == "$" || strings.HasPrefix(text, "$.") || strings.HasPrefix(text, "$["):
		p.rest, path.Legacy = text[1:], false
	case text == ".":
		p.rest = ""
	case !strings.HasPrefix(text, "."):
		p.rest = "." + text
	}
	path.segments = p.segments()
	if p.rest != "" {
		p.fail(`expected "." or "["; quote a name with special characters, as in $["a b"]`)
	}
	if p.err != nil {
		return nil, p.err
	}
	return path, nil
}

// parser has one method for each rule of the grammar. After an error, it sees the end of the input.
type parser struct {
	rest    string
	length  int
	nesting int
	work    int // of parsing regular expressions
	err     error
}

func (p *parser) fail(why string) {
	if p.err == nil {
		p.err = fmt.Errorf("invalid path at position %d: %s", p.length-len(p.rest)+1, why)
	}
	p.rest = ""
}

// peek skips white space, and reports whether the input continues with one of chars.
func (p *parser) peek(chars string) bool {
	p.rest = strings.TrimLeft(p.rest, " \t\r\n")
	return p.rest != "" && strings.IndexByte(chars, p.rest[0]) >= 0
}

func (p *parser) accept(token string) (found bool) {
	if p.peek(token[:1]) {
		p.rest, found = strings.CutPrefix(p.rest, token)
	}
	return found
}

func (p *parser) expect(token string) {
	if !p.accept(token) {
		p.fail("expected " + strconv.Quote(token))
	}
}

// until consumes and returns the input before the first of chars.
func (p *parser) until(chars string) string {
	n := strings.IndexAny(p.rest, chars)
	if n < 0 {
		n = len(p.rest)
	}
	word := p.rest[:n]
	p.rest = p.rest[n:]
	return word
}

func (p *parser) segments() (all []segment) {
	for p.peek(".[") {
		s := segment{descent: p.accept("..")}
		if !s.descent {
			p.accept(".")
		}
		switch {
		case p.accept("["):
			for more := true; more; more = p.accept(",") {
				s.selectors = append(s.selectors, p.selector())
			}
			p.expect("]")
		case p.accept("*"):
			s.selectors = []selector{wildcard{}}
		default:
			s.selectors = []selector{p.name()}
		}
		all = append(all, s)
	}
	return all
}

func (p *parser) name() name {
	word := p.until(" \t\r\n.[](),*?'\"\\=!<>&|")
	if word == "" {
		p.fail("expected a name")
	}
	return document.AppendString(nil, word)
}

func (p *parser) selector() selector {
	switch {
	case p.peek(`'"`):
		return name(p.quoted())
	case p.accept("*"):
		return wildcard{}
	case p.accept("?"):
		return filter{p.or()}
	case !p.peek(":-0123456789"):
		p.fail(`expected an index, a quoted name, "*" or "?"`)
	}
	r := slice{start: p.index(0), step: 1}
	if !p.accept(":") {
		return index(r.start)
	}
	r.end = p.index(maxIndex)
	if p.accept(":") {
		r.step = p.index(1)
	}
	if r.step <= 0 {
		p.fail("the step must be positive")
	}
	return r
}

// index parses an optional integer. No array is as long as maxIndex.
func (p *parser) index(absent int) int {
	if !p.peek("-0123456789") {
		return absent
	}
	n, err := strconv.Atoi(p.until(" \t\r\n:,]"))
	if errors.Is(err, strconv.ErrSyntax) {
		p.fail("expected an integer")
	}
	return max(-maxIndex, min(n, maxIndex))
}

// quoted parses a string in single or double quotes, and returns it as normalized JSON. A backslash
// that begins no escape of JSON stands for itself, which suits regular expressions.
func (p *parser) quoted() []byte {
	text := []byte(`"`)
	for i := 1; i < len(p.rest); i++ {
		switch c, after := p.rest[i], p.rest[i+1:]; {
		case c == p.rest[0]:
			p.rest = after
			return p.normalize(append(text, '"'))
		case c == '\\' && strings.HasPrefix(after, "'"):
			text = append(text, '\'')
			i++
		case c == '\\' && after != "" && strings.IndexByte(`"\/bfnrtu`, after[0]) >= 0:
			text = append(text, c, after[0])
			i++
		case c == '\\' || c == '"' || c < ' ':
			text = fmt.Appendf(text, `\u%04x`, c)
		default:
			text = append(text, c)
		}
	}
	p.fail("the string has no closing quote")
	return nil
}

func (p *parser) normalize(literal []byte) []byte {
	text, err := document.Normalize(literal)
	if err != nil {
		p.fail("expected a valid string, number, true, false, null or query")
	}
	return text
}
