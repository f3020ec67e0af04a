package layout

import "encoding/binary"

// SectionRemoved is the section of RowScript that marks the collections with removed ranges, so
// that the active finds them. A mark can outlive its collection.
const SectionRemoved = 'r'

// RemovedMarkRow returns the Pebble key of the mark for a collection with removed ranges.
func RemovedMarkRow(id ID) []byte { return id.Append([]byte{byte(RowScript), SectionRemoved}) }

func (op Operation) checkRemovedMark() error {
	if _, rest, ok := SplitID(op.Key[2:]); !ok || len(rest) > 0 || op.Kind == KindSet && string(op.Value) != "\x00" {
		return badEffects("bad mark of a removed range")
	}
	return nil
}

// HasRemovedRanges reports whether some rows of the entry's collection may no longer be elements.
func (e Entry) HasRemovedRanges() bool {
	return e.Rows != 0 && len(e.Value) > 0 && e.Value[0]&FlagRemoved != 0
}

// RemovalNote returns the NoteRemoved for the removal of a number of elements.
func RemovalNote(id ID, elements int) []byte {
	return binary.AppendUvarint(id.Append([]byte{NoteRemoved}), uint64(elements))
}

// removalEffects returns the record's removals of ranges.
func (p *parsedEffects) removalEffects(names map[ID]collectionKey) (list []Effect) {
	for note := range p.eachAnnotation() {
		if id, rest, ok := SplitID(note[1:]); ok && note[0] == NoteRemoved {
			n, _ := binary.Uvarint(rest)
			list = append(list, Effect{
				Op: OpRemoveRange, Row: RowCollection, ID: id, Name: []byte{NameRemoved}, Count: int64(n),
				Key: names[id].key, Database: names[id].db,
			})
		}
	}
	return list
}
