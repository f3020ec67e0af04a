package layout

// NoteLoss says what a record deletes, as opposed to what a client takes with a pop, a move or
// GETDEL. The rows are the same for both. It has three forms:
//
//	no field                  the keys that no other NoteLoss names lose nothing by deletion
//	[Loss]                    each key whose meta row the record writes or deletes has that loss
//	[Loss] · database · key   that key has it; the database is that after the record
//
// A record has at least one if it deletes a meta row, or writes that of another type than a string.
// It also names each key from which it takes before it flushes the key's database.
// Releases up to 0.9.0 write none, and one of them can be the active between two others. So each
// record speaks only for itself. The length selects the form, so a new field needs another letter.
const NoteLoss = 'D'

// Loss is a set of the ways in which a record removes data from a key. It is 0 if the record
// deletes nothing.
type Loss uint8

const (
	// LostElements is the deletion of elements, as by HDEL or LTRIM. They may have been the last.
	LostElements Loss = 1 << iota
	// LostValue is the deletion of the whole value. The record may go on to write another.
	LostValue
	// LostToClient is a pop, move or GETDEL. It is logged only together with one of the above.
	LostToClient
	// LostUnknown is never logged. It stands for any loss, or none, in a record without a NoteLoss.
	LostUnknown Loss = 1 << 7
)

// Note returns the [NoteLoss] that gives l to all keys of a record.
func (l Loss) Note() []byte {
	if l == 0 {
		return []byte{NoteLoss}
	}
	return []byte{NoteLoss, byte(l)}
}

// NoteFor returns the [NoteLoss] that gives l to one key.
func (l Loss) NoteFor(db int, key []byte) []byte {
	return append([]byte{NoteLoss, byte(l), byte(db)}, key...)
}

// losses has the NoteLoss of a record.
type losses struct {
	others Loss
	named  map[string]Loss // by database · key
}

func (p *parsedEffects) losses() losses {
	all := losses{others: LostUnknown}
	for note := range p.eachAnnotation() {
		switch {
		case note[0] != NoteLoss:
		case len(note) == 1:
			all.others = 0
		case len(note) == 2:
			all.others = Loss(note[1])
		case all.named == nil:
			all.others = 0
			all.named = map[string]Loss{string(note[2:]): Loss(note[1])}
		default:
			all.named[string(note[2:])] = Loss(note[1])
		}
	}
	return all
}

func (all losses) of(db int, key []byte) Loss {
	if all.named == nil {
		return all.others
	}
	return all.named[string(append([]byte{byte(db)}, key...))]
}
