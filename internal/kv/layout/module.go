package layout

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"
)

// ModuleID identifies the type and the encoding of a module value, as in RDB files: nine characters
// of six bits each, then a version of ten bits.
type ModuleID uint64

const moduleIDBytes = 8

// Name returns the name of the type, such as ReJSON-RL.
func (m ModuleID) Name() string {
	const letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	var name [9]byte
	for i := range name {
		name[i] = letters[m>>(58-6*i)&63]
	}
	return string(name[:])
}

// Version returns the version of the encoding.
func (m ModuleID) Version() int { return int(m & (1<<10 - 1)) }

// ModulesSetting is the replicated setting that holds a [ModuleSet], from state version 5 on. The
// empty set has no row.
const ModulesSetting = "modules"

// ModulesRow is the Pebble key of [ModulesSetting].
const ModulesRow = "\x07o" + ModulesSetting

// ModuleSet lists the types of module values that a state may hold: their sorted names, separated
// by spaces.
type ModuleSet string

// Has reports whether the set contains the type of m.
func (s ModuleSet) Has(m ModuleID) bool {
	return strings.Contains(string(s), m.Name()) // all names have the same length
}

// With returns the set with the type of m.
func (s ModuleSet) With(m ModuleID) ModuleSet {
	names := append(strings.Fields(string(s.Without(m))), m.Name())
	slices.Sort(names)
	return ModuleSet(strings.Join(names, " "))
}

// Without returns the set without the type of m.
func (s ModuleSet) Without(m ModuleID) ModuleSet {
	return ModuleSet(strings.Join(strings.Fields(strings.ReplaceAll(string(s), m.Name(), "")), " "))
}

// ModuleMeta is the meta row of a TypeModule. It has either Inline, or Rows and Chunks.
type ModuleMeta struct {
	Module ModuleID
	Inline []byte
	Rows   ID
	Chunks []Chunk // in the order of their bytes
}

// Chunk describes one row of a module value.
type Chunk struct {
	Number int // see [ChunkName]
	Len    int
}

// Len returns the length of the value.
func (m ModuleMeta) Len() int {
	n := len(m.Inline)
	for _, c := range m.Chunks {
		n += c.Len
	}
	return n
}

// Append appends the encoded meta row.
func (m ModuleMeta) Append(b []byte) []byte {
	if m.Rows == 0 {
		b = append(b, 0)
	} else {
		b = m.Rows.Append(append(b, FlagRows))
	}
	b = binary.AppendUvarint(b, uint64(len(m.Chunks)))
	b = binary.BigEndian.AppendUint64(b, uint64(m.Module))
	for _, c := range m.Chunks {
		b = binary.AppendUvarint(b, uint64(c.Number))
		b = binary.AppendUvarint(b, uint64(c.Len))
	}
	return append(b, m.Inline...)
}

// Join returns the value, given the writes of its rows. It returns false if one is missing.
func (m ModuleMeta) Join(rows []Effect) ([]byte, bool) {
	byNumber := map[int][]byte{}
	for _, row := range rows {
		byNumber[ChunkIndex(row.Name)] = row.Value
	}
	value := slices.Clone(m.Inline)
	for _, c := range m.Chunks {
		if len(byNumber[c.Number]) != c.Len {
			return nil, false
		}
		value = append(value, byNumber[c.Number]...)
	}
	return value, true
}

var errModuleMeta = fmt.Errorf("meta row of a module value: %w", ErrCorrupt)

// checkModuleHeader validates a meta row up to its ModuleID. rest follows the flags and the ID.
func checkModuleHeader(flags byte, rest []byte) error {
	if flags&^FlagRows != 0 {
		return fmt.Errorf("meta row of a module value: %w: flags %02x", ErrVersion, flags)
	}
	chunks, n := binary.Uvarint(rest)
	if n <= 0 || len(rest) < n+moduleIDBytes || chunks > uint64(len(rest)) || (chunks == 0) != (flags == 0) {
		return errModuleMeta
	}
	return nil
}

// Module returns the ID of a module value, and 0 for any other entry.
func (e Entry) Module() ModuleID {
	if e.Type != TypeModule {
		return 0
	}
	_, rest := SplitElementCount(e.Value)
	return ModuleID(binary.BigEndian.Uint64(rest))
}

// ModuleMeta decodes the meta row of a module value. Inline aliases e.Value.
func (e Entry) ModuleMeta() (ModuleMeta, error) {
	m := ModuleMeta{Module: e.Module(), Rows: e.Rows}
	count, rest := SplitElementCount(e.Value)
	rest = rest[moduleIDBytes:]
	if count == 0 {
		m.Inline = rest
		return m, nil
	}
	m.Chunks = make([]Chunk, count)
	total := 0
	for i := range m.Chunks {
		number, n := binary.Uvarint(rest)
		length, k := binary.Uvarint(rest[max(n, 0):])
		total += int(length)
		if n <= 0 || k <= 0 || number > math.MaxInt32 || length == 0 || length > 1<<ChunkBitsV2 || total > maxStringBytes {
			return ModuleMeta{}, errModuleMeta
		}
		m.Chunks[i] = Chunk{Number: int(number), Len: int(length)}
		rest = rest[n+k:]
	}
	if len(rest) > 0 {
		return ModuleMeta{}, errModuleMeta
	}
	return m, nil
}
