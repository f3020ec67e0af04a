package lua

import (
	"fmt"
	"strings"
)

// The kind of a keyword or symbol is its text. These are the other kinds of tokens.
const (
	tokenName   = "<name>"
	tokenNumber = "<number>"
	tokenString = "<string>"
	tokenEOF    = "<eof>"
)

type token struct {
	kind  string
	text  string // as in the source
	value Value  // of a number or string
}

// lexer splits source text into tokens. A copy of it can look ahead.
type lexer struct {
	source string // the name in error messages
	input  string
	pos    int
	line   int
}

func (l *lexer) errorf(format string, args ...any) *Error {
	message := fmt.Sprintf("%s:%d: %s", l.source, l.line, fmt.Sprintf(format, args...))
	return &Error{Value: String(message), Line: l.line}
}

func (l *lexer) errorNear(problem, text string) *Error {
	return l.errorf("%s near '%.200s'", problem, text)
}

func (l *lexer) atEnd() bool { return l.pos >= len(l.input) }

// peek returns the byte at an offset from the position, or 0 after the end.
func (l *lexer) peek(offset int) byte {
	if l.pos+offset >= len(l.input) {
		return 0
	}
	return l.input[l.pos+offset]
}

// read consumes one byte or one line end, which it returns as \n.
func (l *lexer) read() byte {
	c := l.peek(0)
	l.pos++
	if !isNewline(c) {
		return c
	}
	if next := l.peek(0); isNewline(next) && next != c {
		l.pos++
	}
	l.line++
	return '\n'
}

func (l *lexer) scan() token {
	l.skipSpaceAndComments()
	start := l.pos
	switch c := l.peek(0); {
	case l.atEnd():
		return token{kind: tokenEOF, text: tokenEOF}
	case isLetter(c) || c == '_':
		l.skipWord()
		return wordToken(l.input[start:l.pos])
	case isDigit(c) || c == '.' && isDigit(l.peek(1)):
		return l.number()
	case c == '"' || c == '\'':
		s := l.quotedString()
		return token{tokenString, l.input[start:l.pos], String(s)}
	case l.longBracketLength() > 0:
		s := l.longString("string")
		return token{tokenString, l.input[start:l.pos], String(s)}
	case isControl(c):
		panic(l.errorNear("unexpected symbol", fmt.Sprintf("char(%d)", c)))
	case c == '.' && l.peek(1) == '.' && l.peek(2) == '.':
		l.pos += 3
	case (c == '.' || c == ':') && l.peek(1) == c,
		strings.IndexByte("=~<>", c) >= 0 && l.peek(1) == '=':
		l.pos += 2
	default:
		l.pos++
	}
	symbol := l.input[start:l.pos]
	return token{kind: symbol, text: symbol}
}

func wordToken(word string) token {
	switch word {
	case "and", "break", "do", "else", "elseif", "end", "false", "for", "function", "if", "in",
		"local", "nil", "not", "or", "repeat", "return", "then", "true", "until", "while":
		return token{kind: word, text: word}
	}
	return token{kind: tokenName, text: word}
}

func (l *lexer) skipSpaceAndComments() {
	for {
		for isSpace(l.peek(0)) {
			l.read()
		}
		if l.peek(0) != '-' || l.peek(1) != '-' {
			return
		}
		if l.pos += 2; l.longBracketLength() > 0 {
			l.longString("comment")
			continue
		}
		for !l.atEnd() && !isNewline(l.peek(0)) {
			l.pos++
		}
	}
}

func (l *lexer) skipWord() {
	for c := l.peek(0); isLetter(c) || isDigit(c) || c == '_'; c = l.peek(0) {
		l.pos++
	}
}

func (l *lexer) number() token {
	start := l.pos
	for isDigit(l.peek(0)) || l.peek(0) == '.' {
		l.pos++
	}
	digitsEnd := l.pos
	if toLower(l.peek(0)) == 'e' {
		l.pos = skipSign(l.input, l.pos+1)
	}
	l.skipWord()
	if wordToken(l.input[digitsEnd:l.pos]).kind != tokenName {
		l.pos = digitsEnd // Redis rejects "1then", but earlier releases accepted it
	}
	text := l.input[start:l.pos]
	n, ok := parseNumber(text)
	if !ok {
		panic(l.errorNear("malformed number", text))
	}
	return token{tokenNumber, text, Number(n)}
}

func (l *lexer) quotedString() string {
	var b strings.Builder // begins with the quote, for error messages
	quote := l.read()
	b.WriteByte(quote)
	for {
		if l.atEnd() {
			panic(l.errorNear("unfinished string", tokenEOF))
		}
		if isNewline(l.peek(0)) {
			panic(l.errorNear("unfinished string", b.String()))
		}
		switch c := l.read(); c {
		case quote:
			return b.String()[1:]
		case '\\':
			code := l.scanEscape()
			if code > 0xff {
				panic(l.errorNear("escape sequence too large", b.String()))
			}
			b.WriteByte(byte(code))
		default:
			b.WriteByte(c)
		}
	}
}

// scanEscape reads what follows a backslash.
func (l *lexer) scanEscape() (code int) {
	if !isDigit(l.peek(0)) {
		c := l.read()
		if i := strings.IndexByte("abfnrtv", c); i >= 0 {
			c = "\a\b\f\n\r\t\v"[i]
		}
		return int(c)
	}
	for i := 0; i < 3 && isDigit(l.peek(0)); i++ {
		code = 10*code + int(l.read()-'0')
	}
	return code
}

// longBracketLength returns the length of the bracket such as [==[ at the position, or 0.
func (l *lexer) longBracketLength() int { return l.bracketLength('[') }

func (l *lexer) bracketLength(bracket byte) int {
	if l.peek(0) != bracket {
		return 0
	}
	n := 1
	for l.peek(n) == '=' {
		n++
	}
	if l.peek(n) != bracket {
		return 0
	}
	return n + 1
}

func (l *lexer) longString(what string) string {
	length := l.longBracketLength()
	if l.pos += length; isNewline(l.peek(0)) {
		l.read()
	}
	var b strings.Builder
	for l.bracketLength(']') != length {
		if l.atEnd() {
			panic(l.errorNear("unfinished long "+what, tokenEOF))
		}
		b.WriteByte(l.read())
	}
	l.pos += length
	return b.String()
}
