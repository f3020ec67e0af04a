package lua

import "strings"

const (
	maxCaptures     = 32
	maxPatternDepth = 2000

	noMatch = -1
	// Special values of span.end.
	unfinishedCapture = -1
	positionCapture   = -2
)

// span is a range of the subject.
type span struct{ start, end int }

// matcher matches a Lua pattern by backtracking. That can take exponential time, so every step is
// charged. As in Lua, a malformed part of a pattern is an error only when the match reaches it.
type matcher struct {
	t        *Thread
	subject  string
	pattern  string
	anchored bool

	whole     span
	captures  [maxCaptures]span
	nCaptures int
}

// search finds the first match that begins at or after an offset.
func (m *matcher) search(at int) bool {
	for ; at <= len(m.subject); at++ {
		m.nCaptures = 0
		if end := m.match(at, m.pattern, 0); end != noMatch {
			m.whole = span{at, end}
			return true
		}
		if m.anchored {
			break
		}
	}
	return false
}

// nextSearchOffset returns where the search for the next match begins.
func (m *matcher) nextSearchOffset() int { return max(m.whole.end, m.whole.start+1) }

// match returns the end of a match of p that begins at an offset, or noMatch.
func (m *matcher) match(at int, p string, depth int) int {
	if depth++; depth > maxPatternDepth {
		panic(m.t.Errorf("pattern too complex"))
	}
	m.t.ChargeStack(depth)
	for p != "" && at != noMatch {
		m.t.ChargeSteps(1)
		switch {
		case p[0] == '(':
			return m.openCapture(at, p[1:], depth)
		case p[0] == ')':
			return m.closeCapture(at, p[1:], depth)
		case p == "$":
			return matchIf(at == len(m.subject), at)
		case strings.HasPrefix(p, "%b"):
			at, p = m.matchBalanced(at, p[2:])
		case strings.HasPrefix(p, "%f"):
			at, p = m.matchFrontier(at, p[2:])
		case p[0] == '%' && len(p) > 1 && isDigit(p[1]):
			at, p = m.backReference(at, int(p[1])-'1'), p[2:]
		default:
			class, rest := m.cutClass(p)
			if rest != "" && strings.IndexByte("?*+-", rest[0]) >= 0 {
				return m.matchRepetition(at, class, rest[0], rest[1:], depth)
			}
			at, p = matchIf(m.matchesClass(at, class), at+1), rest
		}
	}
	return at
}

func matchIf(ok bool, end int) int {
	if ok {
		return end
	}
	return noMatch
}

// matchRepetition matches a class with a quantifier, and then rest.
func (m *matcher) matchRepetition(at int, class string, quantifier byte, rest string, depth int) int {
	if quantifier == '-' {
		for ; ; at++ {
			if end := m.match(at, rest, depth); end != noMatch || !m.matchesClass(at, class) {
				return end
			}
		}
	}
	longest := at
	for (quantifier != '?' || longest == at) && m.matchesClass(longest, class) {
		longest++
	}
	if quantifier == '+' {
		at++
	}
	for ; longest >= at; longest-- {
		if end := m.match(longest, rest, depth); end != noMatch {
			return end
		}
	}
	return noMatch
}

func (m *matcher) openCapture(at int, p string, depth int) int {
	if m.nCaptures == maxCaptures {
		panic(m.t.Errorf("too many captures"))
	}
	capture := span{at, unfinishedCapture}
	if strings.HasPrefix(p, ")") {
		capture.end, p = positionCapture, p[1:]
	}
	m.captures[m.nCaptures] = capture
	m.nCaptures++
	end := m.match(at, p, depth)
	if end == noMatch {
		m.nCaptures--
	}
	return end
}

func (m *matcher) closeCapture(at int, p string, depth int) int {
	for i := m.nCaptures - 1; i >= 0; i-- {
		if capture := &m.captures[i]; capture.end == unfinishedCapture {
			capture.end = at
			end := m.match(at, p, depth)
			if end == noMatch {
				capture.end = unfinishedCapture
			}
			return end
		}
	}
	panic(m.t.Errorf("invalid pattern capture"))
}

// matchBalanced matches %b with the two delimiters that p begins with.
func (m *matcher) matchBalanced(at int, p string) (end int, rest string) {
	if len(p) < 2 {
		panic(m.t.Errorf("unbalanced pattern"))
	}
	if !strings.HasPrefix(m.subject[at:], p[:1]) {
		return noMatch, ""
	}
	open := 1
	for at++; open > 0 && at < len(m.subject); at++ {
		m.t.ChargeSteps(1)
		switch m.subject[at] {
		case p[1]:
			open--
		case p[0]:
			open++
		}
	}
	return matchIf(open == 0, at), p[2:]
}

// matchFrontier matches %f with the set that p begins with.
func (m *matcher) matchFrontier(at int, p string) (end int, rest string) {
	if !strings.HasPrefix(p, "[") {
		panic(m.t.Errorf("missing '[' after '%%f' in pattern"))
	}
	set, rest := m.cutClass(p)
	var before, after byte
	if at > 0 {
		before = m.subject[at-1]
	}
	if at < len(m.subject) {
		after = m.subject[at]
	}
	return matchIf(!m.inSet(before, set) && m.inSet(after, set), at), rest
}

func (m *matcher) backReference(at, i int) int {
	if i < 0 || i >= m.nCaptures || m.captures[i].end == unfinishedCapture {
		panic(m.t.Errorf("invalid capture index"))
	}
	if m.captures[i].end == positionCapture {
		return noMatch
	}
	text := m.text(m.captures[i])
	m.t.chargeString(String(text))
	return matchIf(strings.HasPrefix(m.subject[at:], text), at+len(text))
}

// cutClass splits off the character, escape or set that p begins with.
func (m *matcher) cutClass(p string) (class, rest string) {
	switch {
	case p == "%":
		panic(m.t.Errorf("malformed pattern (ends with '%%')"))
	case p[0] == '%':
		return p[:2], p[2:]
	case p[0] != '[':
		return p[:1], p[1:]
	}
	first := 1
	if strings.HasPrefix(p, "[^") {
		first = 2
	}
	for i := first; i < len(p); i++ {
		m.t.ChargeSteps(1)
		if p[i] == ']' && i > first {
			return p[:i+1], p[i+1:]
		}
		if p[i] == '%' {
			i++
		}
	}
	panic(m.t.Errorf("malformed pattern (missing ']')"))
}

// matchesClass reports whether the subject has a byte of the class at an offset.
func (m *matcher) matchesClass(at int, class string) bool {
	m.t.ChargeSteps(1)
	if at >= len(m.subject) {
		return false
	}
	switch c := m.subject[at]; class[0] {
	case '.':
		return true
	case '%':
		return inNamedClass(c, class[1])
	case '[':
		return m.inSet(c, class)
	default:
		return c == class[0]
	}
}

// inSet reports whether c is in a set, which includes its brackets.
func (m *matcher) inSet(c byte, set string) bool {
	set, negated := strings.CutPrefix(set[1:len(set)-1], "^")
	found := false
	for set != "" && !found {
		m.t.ChargeSteps(1)
		switch {
		case len(set) >= 2 && set[0] == '%':
			found, set = inNamedClass(c, set[1]), set[2:]
		case len(set) >= 3 && set[1] == '-':
			found, set = set[0] <= c && c <= set[2], set[3:]
		default:
			found, set = c == set[0], set[1:]
		}
	}
	return found != negated
}

// inNamedClass reports whether c matches %name.
func inNamedClass(c, name byte) (in bool) {
	switch toLower(name) {
	case 'a':
		in = isLetter(c)
	case 'c':
		in = isControl(c)
	case 'd':
		in = isDigit(c)
	case 'l':
		in = isLower(c)
	case 'p':
		in = c > ' ' && c < 0x7f && !isLetter(c) && !isDigit(c)
	case 's':
		in = isSpace(c)
	case 'u':
		in = isUpper(c)
	case 'w':
		in = isLetter(c) || isDigit(c)
	case 'x':
		in = isDigitIn(c, 16)
	case 'z':
		in = c == 0
	default:
		return c == name
	}
	return in != isUpper(name)
}

func (m *matcher) text(s span) string { return m.subject[s.start:s.end] }

// capture returns capture i of the last match. Without captures, capture 0 is the whole match.
func (m *matcher) capture(i int) Value {
	s := m.whole
	if i < m.nCaptures {
		s = m.captures[i]
	} else if i > 0 {
		panic(m.t.Errorf("invalid capture index"))
	}
	switch s.end {
	case unfinishedCapture:
		panic(m.t.Errorf("unfinished capture"))
	case positionCapture:
		return Int(s.start + 1)
	}
	return m.t.substringValue(m.text(s), m.subject)
}

// pushCaptures pushes the captures of the last match, or the whole match, and returns their number.
func (m *matcher) pushCaptures() int {
	n := max(m.nCaptures, 1)
	for i := range n {
		m.t.Push(m.capture(i))
	}
	return n
}
