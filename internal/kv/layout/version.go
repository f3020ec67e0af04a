package layout

import "fmt"

// VersionRow holds the state version, from version 3 on. It has the class of scripts because that
// class survives FLUSHALL, and older releases reject its unknown sections with ErrVersion.
const VersionRow = "\x07v"

// flagsV3 are the flags of a meta row that require at least state version 3.
const flagsV3 = 0xf0

// NeedsV3 reports whether only a state of version 3 or later may hold the entry.
func (e Entry) NeedsV3() bool {
	return e.Type != TypeString && len(e.Value) > 0 && e.Value[0]&flagsV3 != 0
}

func (op Operation) checkVersion() error {
	switch {
	case op.Kind != KindSet || len(op.Value) != 1:
		return badEffects("bad state version")
	case op.Value[0] < PositionVersion3 || op.Value[0] > PositionVersion4:
		return fmt.Errorf("%w: %w: version %d, known %d", ErrBadEffects, ErrVersion, op.Value[0], PositionVersion4)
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
