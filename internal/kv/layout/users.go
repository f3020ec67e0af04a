package layout

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"

	"repld/wal"
)

// SectionUser is the section of RowScript that holds the replicated users, from state version 4 on:
//
//	07 'u' name -> uvarint 0 · rules
//
// The rules contain password hashes, so [WalkEffects] omits them.
const SectionUser = 'u'

// OverridesUser names the row of [SectionUser] that lists the users whose lines in an ACL file no
// longer count. It is no user, but has the form of a disabled one for release 0.9.0.
const OverridesUser = "repld:overrides"

// ParseOverrides returns the names in the rules of [OverridesUser], and for each whether an ACL
// file may have defined it.
func ParseOverrides(rules string) map[string]bool {
	names := map[string]bool{}
	for word := range strings.FieldsSeq(rules) {
		if word[0] == '~' || word[0] == '&' {
			names[word[1:]] = word[0] == '~'
		}
	}
	return names
}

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

// UserChanges has the last rules of each row of [SectionUser] that some records have changed, by
// name. They are "" for a deleted row.
type UserChanges map[string]string

// Add adds the changes of a later record.
func (c UserChanges) Add(r wal.Record) error {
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
			c[string(op.Key[2:])] = string(op.Value[1:])
		default:
			c[string(op.Key[2:])] = ""
		}
	}
	return nil
}

// AddFrame adds the changes of the records of a later frame that follow an LSN.
func (c UserChanges) AddFrame(f *wal.Frame, after wal.LSN) error {
	return f.Each(func(r wal.Record) error {
		if r.LSN <= after {
			return nil
		}
		return c.Add(r)
	})
}

// ApplyTo returns users, which maps names to rules, with the changes.
func (c UserChanges) ApplyTo(users map[string]string) map[string]string {
	after := map[string]string{}
	maps.Copy(after, users)
	maps.Copy(after, c)
	maps.DeleteFunc(after, func(name, rules string) bool { return rules == "" || name == OverridesUser })
	return after
}

// Records returns one record that makes the changes in any state, or none if there are none.
func (c UserChanges) Records() []wal.Record {
	if len(c) == 0 {
		return nil
	}
	appendString := func(b, s []byte) []byte { return append(binary.AppendUvarint(b, uint64(len(s))), s...) }
	b := binary.AppendUvarint(nil, uint64(len(c)))
	for _, name := range slices.Sorted(maps.Keys(c)) {
		if c[name] == "" {
			b = appendString(append(b, KindDelete), UserRow(name))
			continue
		}
		b = appendString(append(b, KindSet), UserRow(name))
		b = appendString(b, append([]byte{0}, c[name]...))
	}
	return []wal.Record{{Kind: wal.KindEffects2, Payload: b}}
}

func (op Operation) isUser() bool {
	return len(op.Key) > 1 && RowClass(op.Key[0]) == RowScript && op.Key[1] == SectionUser
}
