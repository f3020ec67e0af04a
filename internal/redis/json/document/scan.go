package document

// The functions of this file take valid JSON. They return the offset after what starts at i.

func endOfValue(text []byte, i int) int {
	if !opens(text[i]) {
		return endOfScalar(text, i)
	}
	for depth := 0; ; i++ {
		switch c := text[i]; {
		case c == '"':
			i = endOfString(text, i) - 1
		case opens(c):
			depth++
		case closes(c):
			if depth--; depth == 0 {
				return i + 1
			}
		}
	}
}

func endOfScalar(text []byte, i int) int {
	if text[i] == '"' {
		return endOfString(text, i)
	}
	for i < len(text) && text[i] > ' ' && text[i] != ',' && !closes(text[i]) {
		i++
	}
	return i
}

func endOfString(text []byte, i int) int {
	for i++; text[i] != '"'; i++ {
		if text[i] == '\\' {
			i++
		}
	}
	return i + 1
}

// Brackets and braces differ in one bit.
func opens(c byte) bool  { return c|0x20 == '{' }
func closes(c byte) bool { return c|0x20 == '}' }

func startsNumber(c byte) bool { return c == '-' || ('0' <= c && c <= '9') }
