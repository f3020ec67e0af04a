package layout

import "fmt"

// VersionRow holds the state version, from version 3 on. It has the class of scripts because that
// class survives FLUSHALL, and older releases reject its unknown sections with ErrVersion.
const VersionRow = "\x07v"

// MinVersion returns the lowest value of VersionRow with which a state may hold the entry, or 0 if
// it needs no such row. Every type or flag that a state version adds has its case here.
func (e Entry) MinVersion() int {
	switch {
	case e.Type == TypeString || len(e.Value) == 0:
		return 0
	case e.Type == TypeModule, e.Value[0]&FlagLongMembers != 0:
		return PositionVersion5
	case e.Value[0]&FlagRemoved != 0:
		return PositionVersion4
	case e.Value[0]&FlagSparse != 0:
		return PositionVersion3
	}
	return 0
}

func (op Operation) checkVersion() error {
	switch {
	case op.Kind != KindSet || len(op.Value) != 1:
		return badEffects("bad state version")
	case op.Value[0] < PositionVersion3 || op.Value[0] > LatestVersion:
		return fmt.Errorf("%w: %w: version %d, known %d", ErrBadEffects, ErrVersion, op.Value[0], LatestVersion)
	}
	return nil
}

// isConversion reports whether the record has a NoteConversion.
func (p *parsedEffects) isConversion() bool {
	for note := range p.eachAnnotation() {
		if note[0] == NoteConversion {
			return true
		}
	}
	return false
}
