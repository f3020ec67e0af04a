package main

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/kv/layout"
	"repld/internal/operate/escape"
	"repld/internal/redis/glob"
)

// keyEffect is a record's change to one user key. Derived rows, such as the expiry index and the
// key count, are omitted.
type keyEffect struct {
	Op       string `json:"op"` // set, del, clear, swap, remove-range
	Database int    `json:"database,omitempty"`
	Other    int    `json:"other,omitempty"` // the other database of a swap
	All      bool   `json:"all,omitempty"`   // all databases are cleared
	Key      string `json:"key,omitempty"`
	KeyB64   []byte `json:"key_base64,omitempty"`
	Type     string `json:"type,omitempty"`
	Element  string `json:"element,omitempty"` // field or member of a collection
	Value    string `json:"value,omitempty"`
	ValueB64 []byte `json:"value_base64,omitempty"`
	Elements int64  `json:"elements,omitempty"` // the number that remove-range removes
	// Size of a large value, whose data is in separate rows.
	Bytes     int   `json:"bytes,omitempty"`
	ExpiresMs int64 `json:"expires_ms,omitempty"` // unix milliseconds
}

func keyEffectOf(e layout.Effect) keyEffect {
	out := keyEffect{Op: e.Op.String(), Database: max(e.Database, 0), Other: e.Other, All: e.Database == kv.NoDatabase, ExpiresMs: e.ExpireAt}
	out.Key, out.KeyB64 = textOrBytes(e.Key)
	switch {
	case e.Op == layout.OpRemoveRange:
		out.Elements = e.Count
	case e.Row == layout.RowCollection:
		element, _ := collection.DecodeElement(e.Name, e.Value)
		out.Type, out.Element = element.Type.String(), string(element.Name)
		out.Value, out.ValueB64 = textOrBytes(element.Value)
	case e.Op == layout.OpSet && e.Type == kv.TypeLargeString:
		out.Type = e.Type.String()
		out.Bytes, _ = kv.LargeStringLen(e.Value)
	case e.Op == layout.OpSet && e.Type != kv.TypeString:
		out.Type = e.Type.String()
		var words []string
		for _, element := range collection.DecodePackedElements(e.Type, e.Value) {
			for _, word := range [][]byte{element.Name, element.Value} {
				if word != nil {
					words = append(words, strconv.Quote(string(word)))
				}
			}
		}
		out.Value = strings.Join(words, " ")
	case e.Op == layout.OpSet:
		out.Type = e.Type.String()
		out.Value, out.ValueB64 = textOrBytes(e.Value)
	}
	return out
}

// isUserVisible reports whether an effect changes user data, as opposed to a derived row.
func isUserVisible(e layout.Effect) bool {
	if e.Conversion {
		return false
	}
	if e.Row == layout.RowCollection && e.Key != nil {
		_, ok := collection.DecodeElement(e.Name, e.Value)
		return ok || e.Op == layout.OpRemoveRange
	}
	return e.Row == layout.RowKey
}

// textOrBytes copies b as a string if it is valid UTF-8, and as bytes otherwise.
func textOrBytes(b []byte) (string, []byte) {
	if utf8.Valid(b) {
		return string(b), nil
	}
	return "", append([]byte(nil), b...)
}

func (e keyEffect) key() string {
	if e.KeyB64 != nil {
		return string(e.KeyB64)
	}
	return e.Key
}

func (e keyEffect) value() string {
	if e.ValueB64 != nil {
		return string(e.ValueB64)
	}
	return e.Value
}

// databasePrefix returns the prefix displayed before a key in a database other than 0.
func databasePrefix(db int) string {
	if db == 0 {
		return ""
	}
	return fmt.Sprintf("database %d: ", db)
}

// text formats the effect as one line, truncating its value to width bytes.
func (e keyEffect) text(width int) string {
	switch {
	case e.Op == layout.OpSwap.String():
		return fmt.Sprintf("swap: databases %d and %d", e.Database, e.Other)
	case e.All:
		return "clear: all keys"
	case e.Op == layout.OpClear.String():
		return fmt.Sprintf("clear: all keys of database %d", e.Database)
	}
	return databasePrefix(e.Database) + e.keyText(width)
}

func (e keyEffect) keyText(width int) string {
	switch e.Op {
	case layout.OpRemoveRange.String():
		return fmt.Sprintf("remove a range of %d elements of %s", e.Elements, strconv.Quote(e.key()))
	case layout.OpDelete.String():
		if e.Type != "" {
			return fmt.Sprintf("del %s of %s %s", strconv.Quote(e.Element), e.Type, strconv.Quote(e.key()))
		}
		return "del " + strconv.Quote(e.key())
	}
	v, more := e.value(), ""
	if len(v) > width {
		v, more = v[:width], fmt.Sprintf("… (%d bytes)", len(v))
	}
	line := fmt.Sprintf("set %s %s%s", strconv.Quote(e.key()), strconv.Quote(v), more)
	switch {
	case e.Bytes > 0:
		line = fmt.Sprintf("set %s to %d bytes stored in chunks", strconv.Quote(e.key()), e.Bytes)
	case e.Element != "":
		line = fmt.Sprintf("set %s of %s %s %s%s", strconv.Quote(e.Element), e.Type, strconv.Quote(e.key()), strconv.Quote(v), more)
	case e.Type != kv.TypeString.String():
		line = fmt.Sprintf("set %s %s: %s%s", e.Type, strconv.Quote(e.key()), v, more)
	}
	if e.ExpiresMs != 0 {
		line += " expires " + time.UnixMilli(e.ExpiresMs).UTC().Format(time.RFC3339)
	}
	return line
}

// emitLine writes v as one line of JSON, or one document of YAML.
func (a *app) emitLine(v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encode record: %w", err)
	}
	if a.oneOfAll {
		text = append(fmt.Appendf(nil, `{"group":%q,`, a.group), text[1:]...)
	}
	if a.format == formatYAML {
		if text, err = escape.JSONToYAML(text); err != nil {
			return err
		}
		text = append([]byte("---\n"), text[:len(text)-1]...)
	}
	_, err = fmt.Fprintf(a.out, "%s\n", text)
	return err
}

// matchKey reports whether key matches pattern as in Redis, or with every [ taken literally. So
// 'cart:[12]' finds cart:1 and cart:2 as replctl watch does, and 'tags[0]' finds the key tags[0].
func matchKey(pattern string, key []byte) bool {
	if len(key) == 0 { // in Redis, "**" does not match the empty key
		return strings.Trim(pattern, "*") == ""
	}
	return glob.Match([]byte(pattern), key, false) ||
		strings.Contains(pattern, "[") && glob.Match(escapeSets(pattern), key, false)
}

// escapeSets returns pattern with a backslash before each [ that has none.
func escapeSets(pattern string) []byte {
	out := make([]byte, 0, len(pattern)+1)
	escaped := false
	for _, c := range []byte(pattern) {
		if c == '[' && !escaped {
			out = append(out, '\\')
		}
		out, escaped = append(out, c), c == '\\' && !escaped
	}
	return out
}
