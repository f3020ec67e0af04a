package layout

import "fmt"

// VersionRow holds the state version, from version 3 on. It has the class of scripts because that
// class survives FLUSHALL, and older releases reject its unknown sections with ErrVersion.
const VersionRow = "\x07v"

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
