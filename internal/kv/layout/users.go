package layout

import (
	"encoding/binary"
	"fmt"

	"repld/wal"
)

// SectionUser is the section of RowScript that holds the replicated users, from state version 4 on:
//
//	07 'u' name -> uvarint 0 · rules
//
// The rules contain password hashes, so [WalkEffects] omits them.
const SectionUser = 'u'

// UserRow returns the Pebble key of a replicated user.
func UserRow(name string) []byte { return append([]byte{byte(RowScript), SectionUser}, name...) }

// CheckUser validates an operation on a user row.
func (op Operation) CheckUser() error {
	if len(op.Key) == 2 {
		return badEffects("user without a name")
	}
	if version, n := binary.Uvarint(op.Value); op.Kind == KindSet && (n != 1 || version != 0) {
		return fmt.Errorf("%w: %w: user of version %d", ErrBadEffects, ErrVersion, version)
	}
	return nil
}

// ApplyToUsers changes users, which maps names to rules, as the record does.
func ApplyToUsers(r wal.Record, users map[string]string) error {
	if r.Kind != wal.KindEffects2 {
		return nil
	}
	p, err := parseEffects2(r.Payload)
	if err != nil || !p.Users {
		return err
	}
	for rest := p.Ops; len(rest) > 0; {
		var op Operation
		op, rest, _ = NextOperation(rest) // validated by parseEffects2
		switch {
		case !op.isUser():
		case op.Kind == KindSet:
			users[string(op.Key[2:])] = string(op.Value[1:])
		default:
			delete(users, string(op.Key[2:]))
		}
	}
	return nil
}

func (op Operation) isUser() bool {
	return len(op.Key) > 1 && RowClass(op.Key[0]) == RowScript && op.Key[1] == SectionUser
}
