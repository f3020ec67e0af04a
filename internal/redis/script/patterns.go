package script

import (
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// Searching for a pattern can take time that grows with a power of the text's length, and the interpreter does not look at its context meanwhile. So these functions are our own: they count steps, and
// look at the context now and then.

// patterns puts find, match, gmatch and gsub into the string library, and bounds rep.
func (e *Engine) patterns(library *lua.LTable) {
	e.l.SetFuncs(library, map[string]lua.LGFunction{
		"find":   func(l *lua.LState) int { return search(l, true) },
		"match":  func(l *lua.LState) int { return search(l, false) },
		"gmatch": gmatch,
		"gsub":   gsub,
		"rep": func(l *lua.LState) int {
			s, n := l.CheckString(1), l.CheckInt(2)
			if n > 0 && len(s) > longestString/n {
				l.RaiseError("resulting string too large")
			}
			l.Push(lua.LString(strings.Repeat(s, max(n, 0))))
			return 1
		},
	})
}

// longestString is the longest that string.rep makes.
const longestString = 64 << 20

const (
	maxCaptures = 32
	stepsToLook = 1 << 14
	position    = -1 // length of a capture that is a place
	unclosed    = -2
)

// matcher matches one pattern with one text.
type matcher struct {
	l       *lua.LState
	s, p    string
	level   int
	capture [maxCaptures]struct{ at, n int }
	steps   int
	depth   int
}

// step is counted for each try.
func (m *matcher) step() {
	if m.steps++; m.steps%stepsToLook == 0 && m.l.Context() != nil && m.l.Context().Err() != nil {
		m.l.RaiseError("%s", m.l.Context().Err().Error())
	}
}

// match tries the pattern from p on at s, and returns where it ends, -1 if it does not fit.
func (m *matcher) match(s, p int) int {
	if m.depth++; m.depth > 2000 {
		m.l.RaiseError("pattern too complex")
	}
	defer func() { m.depth-- }()
	for p < len(m.p) {
		m.step()
		switch c := m.p[p]; {
		case c == '(':
			return m.open(s, p)
		case c == ')':
			return m.close(s, p+1)
		case c == '$' && p+1 == len(m.p):
			if s == len(m.s) {
				return s
			}
			return -1
		case c == '%' && p+1 < len(m.p) && m.p[p+1] == 'b':
			if s = m.balance(s, p+2); s < 0 {
				return -1
			}
			p += 4
			continue
		case c == '%' && p+1 < len(m.p) && m.p[p+1] == 'f':
			p += 2
			if p >= len(m.p) || m.p[p] != '[' {
				m.l.RaiseError("missing '[' after '%%f' in pattern")
			}
			end := m.classEnd(p)
			before := byte(0)
			if s > 0 {
				before = m.s[s-1]
			}
			after := byte(0)
			if s < len(m.s) {
				after = m.s[s]
			}
			if m.inSet(before, p, end-1) || !m.inSet(after, p, end-1) {
				return -1
			}
			p = end
			continue
		case c == '%' && p+1 < len(m.p) && m.p[p+1] >= '0' && m.p[p+1] <= '9':
			if s = m.back(s, m.p[p+1]); s < 0 {
				return -1
			}
			p += 2
			continue
		}
		end := m.classEnd(p)
		next := byte(0)
		if end < len(m.p) {
			next = m.p[end]
		}
		switch next {
		case '?':
			if s < len(m.s) && m.single(s, p, end) {
				if r := m.match(s+1, end+1); r >= 0 {
					return r
				}
			}
			p = end + 1
		case '+', '*':
			return m.most(s, p, end, next == '+')
		case '-':
			for {
				if r := m.match(s, end+1); r >= 0 {
					return r
				}
				if s >= len(m.s) || !m.single(s, p, end) {
					return -1
				}
				s++
				m.step()
			}
		default:
			if s >= len(m.s) || !m.single(s, p, end) {
				return -1
			}
			s++
			p = end
		}
	}
	return s
}

func (m *matcher) open(s, p int) int {
	if m.level >= maxCaptures {
		m.l.RaiseError("too many captures")
	}
	m.capture[m.level].at, m.capture[m.level].n = s, unclosed
	if p+1 < len(m.p) && m.p[p+1] == ')' {
		m.capture[m.level].n = position
		p++
	}
	m.level++
	r := m.match(s, p+1)
	if r < 0 {
		m.level--
	}
	return r
}

func (m *matcher) close(s, p int) int {
	for i := m.level - 1; i >= 0; i-- {
		if m.capture[i].n == unclosed {
			m.capture[i].n = s - m.capture[i].at
			r := m.match(s, p)
			if r < 0 {
				m.capture[i].n = unclosed
			}
			return r
		}
	}
	m.l.RaiseError("invalid pattern capture")
	return -1
}

func (m *matcher) balance(s, p int) int {
	if p+1 >= len(m.p) {
		m.l.RaiseError("unbalanced pattern")
	}
	if s >= len(m.s) || m.s[s] != m.p[p] {
		return -1
	}
	depth := 1
	for i := s + 1; i < len(m.s); i++ {
		switch m.s[i] {
		case m.p[p+1]:
			if depth--; depth == 0 {
				return i + 1
			}
		case m.p[p]:
			depth++
		}
	}
	return -1
}

func (m *matcher) back(s int, digit byte) int {
	i := int(digit) - '1'
	if i < 0 || i >= m.level || m.capture[i].n == unclosed {
		m.l.RaiseError("invalid capture index")
	}
	text := m.s[m.capture[i].at : m.capture[i].at+max(m.capture[i].n, 0)]
	if !strings.HasPrefix(m.s[s:], text) {
		return -1
	}
	return s + len(text)
}

// most takes as many as fit, and gives back one after the other.
func (m *matcher) most(s, p, end int, one bool) int {
	n := 0
	for s+n < len(m.s) && m.single(s+n, p, end) {
		n++
		m.step()
	}
	least := 0
	if one {
		least = 1
	}
	for ; n >= least; n-- {
		if r := m.match(s+n, end+1); r >= 0 {
			return r
		}
	}
	return -1
}

// classEnd is where the single-character class at p ends.
func (m *matcher) classEnd(p int) int {
	c := m.p[p]
	p++
	if c == '%' {
		if p >= len(m.p) {
			m.l.RaiseError("malformed pattern (ends with '%%')")
		}
		return p + 1
	}
	if c != '[' {
		return p
	}
	if p < len(m.p) && m.p[p] == '^' {
		p++
	}
	for first := true; first || p < len(m.p) && m.p[p] != ']'; first = false {
		if p >= len(m.p) {
			break
		}
		if m.p[p] == '%' {
			p++
		}
		p++
	}
	if p >= len(m.p) {
		m.l.RaiseError("malformed pattern (missing ']')")
	}
	return p + 1
}

func (m *matcher) single(s, p, end int) bool {
	switch c := m.s[s]; m.p[p] {
	case '.':
		return true
	case '%':
		return class(c, m.p[p+1])
	case '[':
		return m.inSet(c, p, end-1)
	default:
		return m.p[p] == c
	}
}

// inSet reports whether c is in the set from p, its '[', to end, its ']'.
func (m *matcher) inSet(c byte, p, end int) bool {
	yes := true
	p++
	if m.p[p] == '^' {
		yes = false
		p++
	}
	for ; p < end; p++ {
		switch {
		case m.p[p] == '%':
			p++
			if class(c, m.p[p]) {
				return yes
			}
		case p+2 < end && m.p[p+1] == '-':
			if m.p[p] <= c && c <= m.p[p+2] {
				return yes
			}
			p += 2
		case m.p[p] == c:
			return yes
		}
	}
	return !yes
}

// class is a letter behind '%'; a capital one means the opposite.
func class(c, kind byte) (in bool) {
	letter := c|0x20 >= 'a' && c|0x20 <= 'z'
	digit := c >= '0' && c <= '9'
	switch kind | 0x20 {
	case 'a':
		in = letter
	case 'c':
		in = c < 0x20 || c == 0x7f
	case 'd':
		in = digit
	case 'l':
		in = c >= 'a' && c <= 'z'
	case 'p':
		in = c > 0x20 && c < 0x7f && !letter && !digit
	case 's':
		in = c == ' ' || c >= '\t' && c <= '\r'
	case 'u':
		in = c >= 'A' && c <= 'Z'
	case 'w':
		in = letter || digit
	case 'x':
		in = digit || c|0x20 >= 'a' && c|0x20 <= 'f'
	case 'z':
		in = c == 0
	default:
		return kind == c
	}
	if kind >= 'A' && kind <= 'Z' {
		return !in
	}
	return in
}

// captured is capture i, or the whole match if there are none.
func (m *matcher) captured(i, from, to int) lua.LValue {
	if i >= m.level {
		if i != 0 {
			m.l.RaiseError("invalid capture index")
		}
		return lua.LString(m.s[from:to])
	}
	switch c := m.capture[i]; c.n {
	case position:
		return lua.LNumber(c.at + 1)
	case unclosed:
		m.l.RaiseError("unfinished capture")
		return lua.LNil
	default:
		return lua.LString(m.s[c.at : c.at+c.n])
	}
}

func (m *matcher) push(from, to int) int {
	n := max(m.level, 1)
	for i := range n {
		m.l.Push(m.captured(i, from, to))
	}
	return n
}

// from tries the pattern at each place from at on, only there with anchor.
func (m *matcher) from(at, p int, anchor bool) (from, to int) {
	for ; at <= len(m.s); at++ {
		m.level = 0
		if end := m.match(at, p); end >= 0 {
			return at, end
		}
		if anchor {
			break
		}
	}
	return -1, -1
}

// search is string.find and string.match.
func search(l *lua.LState, find bool) int {
	s, p := l.CheckString(1), l.CheckString(2)
	at := l.OptInt(3, 1)
	if at < 0 {
		at += len(s) + 1
	}
	at = max(at-1, 0)
	if at > len(s) {
		l.Push(lua.LNil)
		return 1
	}
	if find && (l.ToBool(4) || !strings.ContainsAny(p, "^$*+?.([%-")) {
		i := strings.Index(s[at:], p)
		if i < 0 {
			l.Push(lua.LNil)
			return 1
		}
		l.Push(lua.LNumber(at + i + 1))
		l.Push(lua.LNumber(at + i + len(p)))
		return 2
	}
	m := matcher{l: l, s: s, p: p}
	anchor := strings.HasPrefix(p, "^")
	skip := 0
	if anchor {
		skip = 1
	}
	from, to := m.from(at, skip, anchor)
	switch {
	case from < 0:
		l.Push(lua.LNil)
		return 1
	case find:
		l.Push(lua.LNumber(from + 1))
		l.Push(lua.LNumber(to))
		if m.level == 0 {
			return 2
		}
		return 2 + m.push(from, to)
	}
	return m.push(from, to)
}

func gmatch(l *lua.LState) int {
	m := &matcher{s: l.CheckString(1), p: l.CheckString(2)}
	at := 0
	l.Push(l.NewFunction(func(l *lua.LState) int {
		m.l = l
		from, to := m.from(at, 0, false)
		if from < 0 {
			at = len(m.s) + 1
			return 0
		}
		if at = to; to == from {
			at++
		}
		return m.push(from, to)
	}))
	return 1
}

func gsub(l *lua.LState) int {
	s, p, with := l.CheckString(1), l.CheckString(2), l.Get(3)
	most := l.OptInt(4, len(s)+1)
	switch with.Type() {
	case lua.LTString, lua.LTNumber, lua.LTTable, lua.LTFunction:
	default:
		l.ArgError(3, "string/function/table expected")
	}
	m := matcher{l: l, s: s, p: p}
	anchor := strings.HasPrefix(p, "^")
	skip := 0
	if anchor {
		skip = 1
	}
	var b strings.Builder
	at, n := 0, 0
	for n < most {
		m.level = 0
		end := m.match(at, skip)
		if end >= 0 {
			n++
			m.replacement(&b, with, at, end)
		}
		switch {
		case end > at:
			at = end
		case at < len(s):
			b.WriteByte(s[at])
			at++
		default:
			at++
		}
		if at > len(s) || anchor {
			break
		}
		if b.Len() > longestString {
			l.RaiseError("resulting string too large")
		}
	}
	if at < len(s) {
		b.WriteString(s[at:])
	}
	l.Push(lua.LString(b.String()))
	l.Push(lua.LNumber(n))
	return 2
}

// replacement writes what a match is replaced with.
func (m *matcher) replacement(b *strings.Builder, with lua.LValue, from, to int) {
	var v lua.LValue
	switch with := with.(type) {
	case *lua.LTable:
		v = m.l.GetTable(with, m.captured(0, from, to))
	case *lua.LFunction:
		m.l.Push(with)
		m.l.Call(m.push(from, to), 1)
		v = m.l.Get(-1)
		m.l.Pop(1)
	default:
		text := lua.LVAsString(with)
		for i := 0; i < len(text); i++ {
			switch {
			case text[i] != '%' || i+1 == len(text):
				b.WriteByte(text[i])
			case text[i+1] == '0':
				b.WriteString(m.s[from:to])
				i++
			case text[i+1] >= '1' && text[i+1] <= '9':
				b.WriteString(lua.LVAsString(m.captured(int(text[i+1]-'1'), from, to)))
				i++
			default:
				b.WriteByte(text[i+1])
				i++
			}
		}
		return
	}
	switch {
	case !lua.LVAsBool(v):
		b.WriteString(m.s[from:to])
	case lua.LVCanConvToString(v):
		b.WriteString(lua.LVAsString(v))
	default:
		m.l.RaiseError("invalid replacement value (a %s)", v.Type().String())
	}
}
