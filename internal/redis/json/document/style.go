package document

// Style is the white space of formatted text. The zero value adds none.
type Style struct {
	Indent  []byte // once for each level, at the start of a line
	Newline []byte
	Space   []byte // after a colon
}

// Format emits the concatenation of parts in this style. Together they are normalized JSON, and
// none ends within a scalar or an empty array or object.
func (s Style) Format(parts [][]byte, emit func([]byte)) {
	depth := 0
	for _, part := range parts {
		if len(s.Indent)+len(s.Newline)+len(s.Space) == 0 {
			emit(part)
			continue
		}
		for len(part) > 0 {
			part = part[s.emitToken(part, &depth, emit):]
		}
	}
}

// emitToken emits the first token of text, and returns its length.
func (s Style) emitToken(text []byte, depth *int, emit func([]byte)) int {
	switch c := text[0]; {
	case opens(c) && (len(text) == 1 || !closes(text[1])):
		*depth++
		fallthrough
	case c == ',':
		emit(text[:1])
		s.beginLine(*depth, emit)
	case closes(c):
		*depth--
		s.beginLine(*depth, emit)
		emit(text[:1])
	case c == ':':
		emit(text[:1])
		emit(s.Space)
	default:
		n := endOfValue(text, 0)
		emit(text[:n])
		return n
	}
	return 1
}

func (s Style) beginLine(depth int, emit func([]byte)) {
	emit(s.Newline)
	for range depth {
		emit(s.Indent)
	}
}
