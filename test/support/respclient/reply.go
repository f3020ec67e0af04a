package respclient

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// Reply is a reply of RESP2 or RESP3.
type Reply struct {
	Raw   []byte  // all of it, as received
	Kind  byte    // the first byte
	Line  string  // the rest of the first line: a value or a length
	Items []Reply // of an aggregate; in a map, keys and values alternate
}

// Error is an error reply, without its "-".
type Error string

func (e Error) Error() string { return string(e) }

// Code returns the first word, such as READONLY.
func (e Error) Code() string {
	code, _, _ := strings.Cut(string(e), " ")
	return code
}

// ErrMalformed means that the server sent something that is not RESP.
var ErrMalformed = errors.New("malformed reply")

// Read reads one reply. It does not limit lengths, because the test has started the server.
func Read(in *bufio.Reader) (Reply, error) {
	line, err := in.ReadBytes('\n')
	if err != nil {
		return Reply{}, err
	}
	r := Reply{Raw: line, Kind: line[0], Line: strings.TrimSuffix(string(line[1:]), "\r\n")}
	if r.Null() || r.is("+-:#,(") {
		return r, nil
	}
	n, err := strconv.Atoi(r.Line)
	if err != nil || n < 0 || (!r.Bulk() && !r.Aggregate()) {
		return Reply{}, fmt.Errorf("%w %q", ErrMalformed, line)
	}
	if r.Bulk() {
		r.Raw = append(r.Raw, make([]byte, n+len("\r\n"))...)
		_, err := io.ReadFull(in, r.Raw[len(line):])
		return r, err
	}
	if r.Kind == '%' {
		n *= 2
	}
	for range n {
		item, err := Read(in)
		if err != nil {
			return Reply{}, err
		}
		r.Items = append(r.Items, item)
		r.Raw = append(r.Raw, item.Raw...)
	}
	return r, nil
}

func (r Reply) is(kinds string) bool { return strings.IndexByte(kinds, r.Kind) >= 0 }

// Null reports whether r is the null of RESP3, or one of the two of RESP2.
func (r Reply) Null() bool { return r.Kind == '_' || (r.is("$*") && r.Line == "-1") }

// Bulk reports whether r is a bulk or verbatim string.
func (r Reply) Bulk() bool { return r.is("$=") && !r.Null() }

// Aggregate reports whether r is an array, a set, a push or a map.
func (r Reply) Aggregate() bool { return r.is("*~>%") && !r.Null() }

// Text returns the content of a bulk string, and the items of an aggregate separated by spaces.
// Any other reply is returned as received, such as +OK, :1 or $-1.
func (r Reply) Text() string {
	switch {
	case r.Bulk():
		return string(r.Raw[len("$\r\n")+len(r.Line) : len(r.Raw)-len("\r\n")])
	case r.Aggregate():
		return r.Join(Reply.Text)
	}
	return string(r.Kind) + r.Line
}

// String shows the structure of r on one line: +OK, -ERR …, :1, "bulk", nil, [a b] or {k v}.
func (r Reply) String() string {
	switch {
	case r.Null():
		return "nil"
	case r.Bulk():
		return strconv.Quote(r.Text())
	case r.Kind == '%':
		return "{" + r.Join(Reply.String) + "}"
	case r.Aggregate():
		return "[" + r.Join(Reply.String) + "]"
	}
	return r.Text()
}

// Join formats the items of r, and separates them by spaces.
func (r Reply) Join(format func(Reply) string) string {
	parts := make([]string, len(r.Items))
	for i, item := range r.Items {
		parts[i] = format(item)
	}
	return strings.Join(parts, " ")
}

// Values returns the strings and numbers in r, with "" for a null, or the first [Error] in it.
func (r Reply) Values() (all []string, err error) {
	switch {
	case r.Kind == '-':
		return nil, Error(r.Line)
	case r.Null():
		return []string{""}, nil
	case r.Bulk():
		return []string{r.Text()}, nil
	case !r.Aggregate():
		return []string{r.Line}, nil
	}
	for _, item := range r.Items {
		values, err := item.Values()
		if err != nil {
			return nil, err
		}
		all = append(all, values...)
	}
	return all, nil
}
