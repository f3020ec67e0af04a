package lua

import "strings"

// newMatcher returns a matcher for the subject and the pattern in the first two arguments.
func (t *Thread) newMatcher() matcher {
	m := matcher{t: t, subject: t.CheckString(1)}
	m.pattern, m.anchored = strings.CutPrefix(t.CheckString(2), "^")
	return m
}

// searchStart returns the offset at which find and match begin.
func (t *Thread) searchStart(subject string) int { return max(t.optPosition(3, subject, 1)-1, 0) }

func stringFind(t *Thread) int {
	m := t.newMatcher()
	at := t.searchStart(m.subject)
	if text := t.CheckString(2); t.Arg(4).Truthy() || t.isLiteralPattern(text) {
		if at = t.indexFrom(m.subject, text, at); at == noMatch {
			return t.Return(Nil())
		}
		return t.Return(Int(at+1), Int(at+len(text)))
	}
	if !m.search(at) {
		return t.Return(Nil())
	}
	n := t.Return(Int(m.whole.start+1), Int(m.whole.end))
	if m.nCaptures > 0 {
		n += m.pushCaptures()
	}
	return n
}

func (t *Thread) isLiteralPattern(pattern string) bool {
	for piece := range t.ChargedSegments(pattern) {
		if strings.ContainsAny(piece, "^$*+?.([%-") {
			return false
		}
	}
	return true
}

// indexFrom is an interruptible strings.Index. It looks for the beginning of text in one piece of s
// at a time.
func (t *Thread) indexFrom(s, text string, at int) int {
	head := text[:min(len(text), 32)]
	for at+len(text) <= len(s) {
		i := strings.Index(s[at:min(at+pieceLen+len(head), len(s))], head)
		if i < 0 {
			t.AbortIfCanceled()
			at += pieceLen
			continue
		}
		t.ChargeSteps(1 + i + len(text))
		if strings.HasPrefix(s[at+i:], text) {
			return at + i
		}
		at += i + 1
	}
	return noMatch
}

func stringMatch(t *Thread) int {
	m := t.newMatcher()
	if !m.search(t.searchStart(m.subject)) {
		return t.Return(Nil())
	}
	return m.pushCaptures()
}

func stringGmatch(t *Thread) int {
	subject, pattern, at := t.CheckString(1), t.CheckString(2), 0
	t.ChargeBytes(objectBytes)
	return t.Return(Native(func(t *Thread) int {
		m := matcher{t: t, subject: subject, pattern: pattern}
		if !m.search(at) {
			return 0
		}
		at = m.nextSearchOffset()
		return m.pushCaptures()
	}).Value())
}

func stringGsub(t *Thread) int {
	m := t.newMatcher()
	replacement, limit := t.Arg(3), t.OptInt(4, len(m.subject)+1)
	template, isTemplate := replacement.ToString()
	if !isTemplate && replacement.Type() != TypeTable && replacement.Type() != TypeFunction {
		panic(t.ArgError(3, "string/function/table expected"))
	}
	if m.anchored {
		limit = min(limit, 1)
	}
	b, copied, n := t.NewBuffer(0), 0, 0
	for at := 0; n < limit && m.search(at); at = m.nextSearchOffset() {
		b.Add(m.subject[copied:m.whole.start])
		if isTemplate {
			m.expand(&b, template)
		} else {
			b.addText(m.replacementValue(replacement))
		}
		copied = m.whole.end
		n++
	}
	b.Add(m.subject[copied:])
	return t.Return(b.Value(), Int(n))
}

// expand appends a template of gsub, with the captures of the last match in place of %0 to %9.
func (m *matcher) expand(b *Buffer, template string) {
	for {
		literal, rest, found := strings.Cut(template, "%")
		b.Add(literal)
		switch {
		case !found:
			return
		case rest == "":
			b.AddBytes(0) // Lua reads the terminator of the C string
			return
		case rest[0] == '0':
			b.Add(m.text(m.whole))
		case isDigit(rest[0]):
			b.addText(m.capture(int(rest[0] - '1')))
		default:
			b.AddBytes(rest[0])
		}
		template = rest[1:]
	}
}

// replacementValue returns the string or number that a table or function gives for the last match.
func (m *matcher) replacementValue(replacement Value) (v Value) {
	t := m.t
	if replacement.Type() == TypeTable {
		v = t.index(replacement, m.capture(0), nil)
	} else {
		base := len(t.stack)
		m.pushCaptures()
		t.callNested(replacement, base)
		v = t.popFirst(base)
	}
	if !v.Truthy() {
		return String(m.text(m.whole))
	}
	if !v.isStringOrNumber() {
		panic(t.Errorf("invalid replacement value (a %s)", v.Type()))
	}
	return v
}
