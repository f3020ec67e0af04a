package layout

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"
)

const (
	// MaxShortMember is the length up to which a field or member is part of the names of its rows.
	// A longer one needs state version 5; package collection documents its rows.
	MaxShortMember = 64 << 10
	// LabeledPrefix is how much of a member precedes the label in the name of a rank row.
	LabeledPrefix = 512
	// MaxLabelBytes limits that label. It is as long as what its neighbors have in common.
	MaxLabelBytes = MaxShortMember
	// MaxNotedBytes limits the long members that a record names as removed, so that a removal
	// needs little memory and disk space.
	MaxNotedBytes = 16 << 20

	longNameBytes = FieldHead + sha256.Size
	// maxShortNameBytes is the longest name that releases before state version 5 accept.
	maxShortNameBytes = 1 + 8 + 4 + MaxShortMember
	// The longest name is that of a removed range which ends after a rank row with a label.
	maxNameBytes = 1 + 1 + 8 + LabeledPrefix + MaxLabelBytes + 1
)

// MemberHash returns the hash in the row name of a short field or member.
func MemberHash(member []byte) uint32 { return uint32(xxhash.Sum64(member) >> 32) }

// AppendLongName appends the name of a long member's element row. Its hash is inverted, so it is
// not the name of the short member that equals the digest.
func AppendLongName(b []byte, kind byte, digest []byte) []byte {
	return append(binary.BigEndian.AppendUint32(append(b, kind), ^MemberHash(digest)), digest...)
}

// IsLongElement reports whether the named row is the element row of a long field or member.
func IsLongElement(name []byte) bool {
	return len(name) == longNameBytes &&
		(name[0] == NameField || name[0] == NameMember || name[0] == NameScore) &&
		binary.BigEndian.Uint32(name[1:]) == ^MemberHash(name[FieldHead:])
}

// NeedsLongMembers reports whether only a collection with FlagLongMembers can have a row.
func NeedsLongMembers(name, value []byte) bool {
	switch {
	case len(name) > maxShortNameBytes || IsLongElement(name):
		return true
	case name[0] == NameScore:
		return len(value) > 8
	}
	return len(value) > 0 && (name[0] == NameExpiry || name[0] == NameRank)
}

// NoteMember adds the [NoteMember] for the deletion of a long member's element row, unless the
// record would then have more than MaxNotedBytes of them.
func (p *Payload) NoteMember(id ID, name, member []byte) {
	if p.noteBytes+len(member) > MaxNotedBytes {
		return
	}
	head := append(id.Append([]byte{NoteMember}), name...)
	head = binary.AppendUvarint(head, uint64(len(member)))
	length := binary.AppendUvarint([]byte{kindNote}, uint64(len(head)+len(member)))
	note := slices.Concat(length, head, member)
	p.notes = append(p.notes, note)
	p.noteBytes += len(note)
}

// deletedMembers returns the length-prefixed member of each [NoteMember], by its row's Pebble key.
func (p *parsedEffects) deletedMembers() (members map[string][]byte) {
	for note := range p.eachAnnotation() {
		id, rest, ok := SplitID(note[1:])
		if note[0] != NoteMember || !ok || len(rest) < longNameBytes {
			continue
		}
		name, member := rest[:longNameBytes], rest[longNameBytes:]
		if _, after, ok := nextString(member); ok && IsLongElement(name) {
			if members == nil {
				members = map[string][]byte{}
			}
			members[string(AppendRowKey(nil, id, name))] = member[:len(member)-len(after)]
		}
	}
	return members
}
