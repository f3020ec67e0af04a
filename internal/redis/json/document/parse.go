package document

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
)

// Literal is a normalized value that is not part of a document yet.
type Literal struct {
	Text  []byte
	depth int // of its arrays and objects
}

// Parse validates and normalizes one JSON value. Of members with the same name, it keeps the place
// of the first and the value of the last. It ignores a byte order mark.
func Parse(input []byte) (Literal, error) {
	if len(input) > MaxBytes {
		return Literal{}, ErrSize
	}
	input = bytes.TrimPrefix(input, []byte("\ufeff"))
	if jsontext.Value(input).IsValid() {
		return compact(input)
	}
	if err := syntaxError(input); err != nil {
		return Literal{}, err
	}
	l, err := compact(input)
	if err != nil {
		return l, err
	}
	var b Budget
	err = b.Run(func() error {
		l.Text = appendDistinct(nil, New(l.Text, &b).Root())
		return nil
	})
	return l, err
}

// Normalize returns the text of [Parse].
func Normalize(input []byte) ([]byte, error) {
	l, err := Parse(input)
	return l.Text, err
}

// Check returns an error unless text is normalized.
func Check(text []byte) error {
	normalized, err := Normalize(text)
	if err == nil && !bytes.Equal(normalized, text) {
		return errors.New("the JSON text is not normalized")
	}
	return err
}

// AppendString appends s as a normalized string. Invalid UTF-8 becomes U+FFFD.
func AppendString[S ~string | ~[]byte](dst []byte, s S) []byte {
	dst, _ = jsontext.AppendQuote(dst, s)
	return dst
}

// syntaxError says what is wrong with input, apart from repeated names.
func syntaxError(input []byte) error {
	if bytes.HasPrefix(input, []byte("\xff\xfe")) || bytes.HasPrefix(input, []byte("\xfe\xff")) {
		return errors.New("invalid JSON: the text is in UTF-16: convert it to UTF-8")
	}
	decoder := jsontext.NewDecoder(bytes.NewBuffer(input), jsontext.AllowDuplicateNames(true))
	_, err := decoder.ReadValue()
	at := decoder.InputOffset()
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		at, err = syntax.ByteOffset, syntax.Err
	}
	switch rest := bytes.TrimLeft(input[at:], " \t\r\n"); {
	case errors.Is(err, io.EOF):
		err = errors.New("expected a value")
	case err == nil && len(rest) == 0:
		return nil
	case err == nil:
		at, err = int64(len(input)-len(rest)), errors.New("trailing characters")
	}
	before := input[:at]
	line, column := 1+bytes.Count(before, []byte("\n")), len(before)-bytes.LastIndexByte(before, '\n')
	return fmt.Errorf("invalid JSON at line %d column %d: %w", line, column, err)
}

// compact normalizes the white space, strings and numbers of valid JSON.
func compact(input []byte) (l Literal, err error) {
	out := make([]byte, 0, len(input))
	var content []byte
	for i, depth := 0, 0; i < len(input); {
		c, end := input[i], i+1
		switch {
		case c == '"':
			end = endOfString(input, i)
			if quoted := input[i:end]; bytes.IndexByte(quoted, '\\') < 0 {
				out = append(out, quoted...)
			} else {
				content, err = jsontext.AppendUnquote(content[:0], quoted)
				out = AppendString(out, content)
			}
		case startsNumber(c):
			end = endOfScalar(input, i)
			out, err = appendNumber(out, input[i:end])
		case opens(c):
			depth++
			l.depth = max(l.depth, depth)
			out = append(out, c)
		case closes(c):
			depth--
			out = append(out, c)
		case c > ' ':
			out = append(out, c)
		}
		switch {
		case err != nil:
			return Literal{}, err
		case depth > MaxDepth:
			return Literal{}, ErrDepth
		case len(out) > MaxBytes:
			return Literal{}, ErrSize
		}
		i = end
	}
	l.Text = out
	return l, nil
}

// appendDistinct appends v without repeated names.
func appendDistinct(dst []byte, v Value) []byte {
	if !v.HasChildren() {
		return append(dst, v.Text()...)
	}
	if v.Kind() == Array {
		dst = append(dst, '[')
		for _, element := range v.Children() {
			dst = append(appendDistinct(dst, element), ',')
		}
		return append(dst[:len(dst)-1], ']')
	}
	dst = append(dst, '{')
	pending := v.members()
	for _, member := range v.Children() {
		name := member.quotedName()
		if last, ok := pending[string(name)]; ok {
			delete(pending, string(name))
			dst = append(append(dst, name...), ':')
			dst = append(appendDistinct(dst, last), ',')
		}
	}
	return append(dst[:len(dst)-1], '}')
}
