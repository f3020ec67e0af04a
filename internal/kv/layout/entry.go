package layout

import (
	"bytes"
	"fmt"
	"strconv"
)

// ParseCollectionHeader validates the header of a collection's meta row, and sets e.Rows and
// e.FieldExpireAt from it.
func (e *Entry) ParseCollectionHeader(body []byte) (err error) {
	switch {
	case len(body) < 2:
		return fmt.Errorf("meta row of a %s: %w: %d bytes", e.Type, ErrCorrupt, len(body))
	case body[0]&^knownFlags != 0:
		return fmt.Errorf("meta row of a %s: %w: flags %02x", e.Type, ErrVersion, body[0])
	}
	rest := body[1:]
	if body[0]&FlagRows != 0 || e.Type == TypeLargeString {
		var ok bool
		if e.Rows, rest, ok = SplitID(rest); !ok {
			return fmt.Errorf("meta row of a %s: %w: bad id", e.Type, ErrCorrupt)
		}
	}
	if e.Type == TypeModule {
		return checkModuleHeader(body[0], rest)
	}
	if body[0]&FlagTimes != 0 {
		e.FieldExpireAt, err = decodeFieldExpiry(rest)
	}
	return err
}

// LooksComputed reports whether a string may be the result of INCR, INCRBYFLOAT or PFADD.
func (e Entry) LooksComputed() bool {
	if e.Type != TypeString {
		return false
	}
	_, err := strconv.ParseFloat(string(e.Value), 64)
	return err == nil || bytes.HasPrefix(e.Value, []byte("HYLL"))
}

// MayAccumulate reports whether the writes that have created a value may change it if they are
// repeated. They do not for text and for sets.
func (e Entry) MayAccumulate() bool {
	return e.LooksComputed() || !(e.Type.IsString() || e.Type == TypeSet)
}

// Type is the type of a key's value.
type Type uint8

const (
	// TypeString is a value of bytes, stored inline in the key's meta row.
	TypeString Type = 1
	// The following types are collections. Their meta row specifies the encoding; see package
	// collection.
	TypeList   Type = 2
	TypeSet    Type = 3
	TypeZSet   Type = 4
	TypeHash   Type = 5
	TypeStream Type = 6
	// TypeLargeString is a string stored in chunk rows; see kv.Upload. Views return it as
	// TypeString.
	TypeLargeString Type = 7
	// TypeModule is bytes that only the package of their [ModuleID] interprets (state version 5).
	TypeModule Type = 8

	// MaxType is the highest type that this program knows.
	MaxType = TypeModule
)

// IsString reports whether clients see the type as a string.
func (t Type) IsString() bool { return t == TypeString || t == TypeLargeString }

// Name returns the name that the Redis command TYPE uses. module matters only for TypeModule.
func (t Type) Name(module ModuleID) string {
	if t == TypeModule {
		return module.Name()
	}
	return t.String()
}

// String is like [Type.Name], but does not tell modules apart.
func (t Type) String() string {
	switch t {
	case TypeString, TypeLargeString:
		return "string"
	case TypeList:
		return "list"
	case TypeSet:
		return "set"
	case TypeZSet:
		return "zset"
	case TypeHash:
		return "hash"
	case TypeStream:
		return "stream"
	case TypeModule:
		return "module value"
	}
	return "none"
}

// Entry is the value and metadata of a user key.
type Entry struct {
	Type Type
	// The string, or a collection's meta row; its capacity equals its length, so append copies.
	Value    []byte
	ExpireAt int64 // unix milliseconds, 0 = never
	Rows     ID    // ID of the collection's rows; 0 if it has none
	// No hash field expires before this time (Unix milliseconds); 0 if none has a TTL.
	FieldExpireAt int64
}

// TypeName returns the name that the Redis command TYPE uses.
func (e Entry) TypeName() string { return e.Type.Name(e.Module()) }

// Expired reports whether the entry is hidden at now (unix milliseconds).
func (e Entry) Expired(now int64) bool { return ExpiredAt(e.ExpireAt, now) }

func ExpiredAt(expireAt, now int64) bool { return expireAt != 0 && expireAt <= now }
