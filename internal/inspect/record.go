package inspect

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/kv/layout"
	"repld/internal/redis/glob"
	"repld/wal"
)

// KeyEffect is a record's change to one user key. Derived rows, such as the expiry index and the
// key count, are omitted.
type KeyEffect struct {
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
	// Size of a module value, or of a large string, whose data is in separate rows.
	Bytes     int    `json:"bytes,omitempty"`
	ExpiresMs int64  `json:"expires_ms,omitempty"` // unix milliseconds
	Offset    *int   `json:"offset,omitempty"`     // of the bytes of an [OpPart], if it is known
	Cause     string `json:"cause,omitempty"`      // of a del: expiry, eviction or flush
}

func keyEffectOf(e layout.Effect) KeyEffect {
	out := KeyEffect{
		Op:        e.Op.String(),
		Database:  max(e.Database, 0),
		Other:     e.Other,
		All:       e.Database == kv.NoDatabase,
		ExpiresMs: e.ExpireAt,
	}
	out.Key, out.KeyB64 = TextOrBytes(e.Key)
	switch {
	case e.Op == layout.OpRemoveRange:
		out.Elements = e.Count
	case e.Row == layout.RowCollection:
		element, _ := collection.DecodeElement(e.Name, e.Value)
		out.Type, out.Element = element.Type.String(), string(element.Name)
		out.Value, out.ValueB64 = TextOrBytes(element.Value)
	case e.Op == layout.OpSet && (e.Type == kv.TypeLargeString || e.Type == kv.TypeModule):
		entry := kv.Entry{Type: e.Type, Value: e.Value}
		out.Type = entry.TypeName()
		out.Bytes = kv.ValueLen(entry)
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
		out.Value, out.ValueB64 = TextOrBytes(e.Value)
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

// TextOrBytes copies b as a string if it is valid UTF-8, and as bytes otherwise.
func TextOrBytes(b []byte) (string, []byte) {
	if utf8.Valid(b) {
		return string(b), nil
	}
	return "", append([]byte(nil), b...)
}

// RawKey returns the key, whether or not it is text.
func (e KeyEffect) RawKey() string {
	if e.KeyB64 != nil {
		return string(e.KeyB64)
	}
	return e.Key
}

// RawValue returns the value, whether or not it is text.
func (e KeyEffect) RawValue() string {
	if e.ValueB64 != nil {
		return string(e.ValueB64)
	}
	return e.Value
}

// Matches reports whether the effect concerns a key that matches pattern, as in [DecodeRecord].
func (e KeyEffect) Matches(pattern string) bool {
	return e.Op == layout.OpClear.String() || matchKey(pattern, []byte(e.RawKey()))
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

// Record is one record as replctl prints it in JSON. Keys and values that are not text are in
// base64, in key_base64 and value_base64.
type Record struct {
	Epoch   wal.Epoch   `json:"epoch"`
	LSN     wal.LSN     `json:"lsn"`
	Time    time.Time   `json:"time"`
	Kind    string      `json:"kind"`
	Note    string      `json:"note,omitempty"`
	Effects []KeyEffect `json:"effects,omitempty"`
	Parts   []KeyEffect `json:"parts,omitempty"` // see [DecodeParts]
}

// DecodeRecord decodes a record. If key is set, it keeps only the effects on keys that match
// that pattern.
func DecodeRecord(h wal.Header, r wal.Record, key string) (Record, error) {
	rec := Record{Epoch: h.Epoch, LSN: r.LSN, Time: h.Time, Kind: r.Kind.String()}
	if !r.Kind.Effects() {
		rec.Note = string(r.Payload)
		return rec, nil
	}
	origin, _ := layout.ReadOrigin(r) // the walk fails too
	err := layout.WalkEffects(r, func(e layout.Effect) error {
		if e.Section == layout.SectionUser && key == "" {
			rec.Note = strings.TrimPrefix(fmt.Sprintf("%s, %s user %q", rec.Note, e.Op, e.Name), ", ")
		}
		if isUserVisible(e) && (key == "" || e.Op == layout.OpClear || matchKey(key, e.Key)) {
			effect := keyEffectOf(e)
			effect.Cause = origin.CauseOf(e)
			rec.Effects = append(rec.Effects, effect)
		}
		return nil
	})
	if err != nil {
		return rec, fmt.Errorf("record %d: %w", r.LSN, err)
	}
	return rec, nil
}
