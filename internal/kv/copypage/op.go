package copypage

import (
	"bytes"

	"repld/internal/kv/layout"
)

// Code is the kind of an operation.
type Code uint8

// The codes; see the package documentation.
const (
	selectKey Code = iota + 1
	Put
	Delete
	selectGroup
	Row
	NoRow
	Result
	Script
	Shared
	NoShared
)

// Op is an operation. Its code determines which fields it has.
type Op struct {
	Code  Code
	Place Place // of Put, Delete, Row and NoRow

	// Whole means that a Put discards the rows of the key, because all of them follow.
	Whole     bool
	Type      layout.Type
	ExpireAt  int64
	Permanent bool // of a Script

	Name, Value []byte
}

// Place is a key, or one of its consumer groups.
type Place struct {
	Database int
	Key      []byte
	InGroup  bool // the name of a group can be empty
	Group    []byte
}

// Equal reports whether both are the same place.
func (p Place) Equal(o Place) bool {
	return p.hasKeyOf(o) && p.InGroup == o.InGroup && (!p.InGroup || bytes.Equal(p.Group, o.Group))
}

func (p Place) hasKeyOf(o Place) bool { return p.Database == o.Database && bytes.Equal(p.Key, o.Key) }

// Size returns the length of the fields that can be large.
func (op Op) Size() int { return len(op.Name) + len(op.Value) }

func (c Code) hasPlace() bool { return c == Put || c == Delete || c == Row || c == NoRow }

func (c Code) hasName() bool { return c != Put && c != Delete && c != Script }

func (c Code) hasValue() bool {
	return c == Put || c == Row || c == Result || c == Script || c == Shared
}
