package rdb

import "fmt"

const (
	// firstValkeyVersion is that of Valkey 9. Valkey leaves the lower ones to Redis.
	firstValkeyVersion = 80
	// lastSharedType is the last type that Redis and Valkey have in common. Each gives the higher
	// numbers its own meaning.
	lastSharedType = typeStream3

	// Hashes that share their field names, since Redis 8.10.
	versionTemplates  = 15
	firstTypeTemplate = 29
	lastTypeTemplate  = 32
	opTemplate        = 242

	// firstOpcode separates the types, which grow from 0, from the opcodes, which shrink from 255.
	firstOpcode = 200
)

// dialect says what the types of a file or payload mean. No version is refused, because an encoding
// that changes gets a new type.
type dialect struct {
	valkey  bool
	version int
}

// EncodingError is an [ErrFormat] for a value or opcode that this release cannot read.
type EncodingError struct{ Encoding string }

// Error implements error.
func (e *EncodingError) Error() string { return "this release cannot read " + e.Encoding }

// Unwrap returns [ErrFormat].
func (*EncodingError) Unwrap() error { return ErrFormat }

// knowsType reports whether the end of a value of that type can be found.
func (d dialect) knowsType(kind byte) bool {
	switch kind {
	case typeModuleOld, 8, typeHashZipmap:
		return false
	case typeHashValkey:
		return d.valkey
	case typeHashTTL, typeHashTTLListpack, typeStream4, typeStream5, typeArray:
		return !d.valkey
	}
	return kind <= lastSharedType
}

// unknown returns the error for a type or opcode that d does not know.
func (d dialect) unknown(kind byte) *EncodingError {
	what, server := "type", "Redis"
	if kind >= firstOpcode {
		what = "opcode"
	}
	if d.valkey {
		server = "Valkey"
	}
	text := fmt.Sprintf("%s %d in RDB version %d of %s", what, kind, d.version, server)
	isTemplate := kind == opTemplate || (kind >= firstTypeTemplate && kind <= lastTypeTemplate)
	switch {
	case kind == typeModuleOld:
		text += " (a module value in an old format)"
	case isTemplate && !d.valkey && d.version >= versionTemplates:
		text += " (hash templates)"
	}
	return &EncodingError{text}
}
