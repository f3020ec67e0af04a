package jsonpath

import (
	"bytes"
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"

	"repld/internal/redis/json/document"
)

// condition is a test in a filter. current is the value of "@".
type condition interface {
	holds(s *search, current document.Value) bool
}

type (
	anyOf      []condition
	allOf      []condition
	not        struct{ condition }
	exists     struct{ *operand }
	comparison struct {
		left, right *operand
		comparator  string // not "!=", which is the negation of "=="
	}
)

// operand is a literal, or else a query.
type operand struct {
	literal  []byte
	relative bool // the query begins with "@"
	segments []segment
}

func (c anyOf) holds(s *search, current document.Value) bool {
	return slices.ContainsFunc(c, func(c condition) bool { return c.holds(s, current) })
}

func (c allOf) holds(s *search, current document.Value) bool {
	return !slices.ContainsFunc(c, func(c condition) bool { return !c.holds(s, current) })
}

func (c not) holds(s *search, current document.Value) bool { return !c.condition.holds(s, current) }

func (c exists) holds(s *search, current document.Value) bool {
	return c.any(s, current, func(document.Value) bool { return true })
}

func (c comparison) holds(s *search, current document.Value) bool {
	return c.left.any(s, current, func(a document.Value) bool {
		return c.right.any(s, current, func(b document.Value) bool { return c.holdsFor(s, a, b) })
	})
}

func (c comparison) holdsFor(s *search, a, b document.Value) bool {
	if c.comparator == "=~" {
		s.budget.Spend(stepWork)
		return a.Kind() == document.String && b.Kind() == document.String && s.match(a.Unquote(), b.Unquote())
	}
	orEqual := len(c.comparator) == 2
	switch order, ordered := document.Compare(a, b); {
	case !ordered:
		return orEqual && document.Equal(a, b)
	case order < 0:
		return c.comparator[0] == '<'
	case order > 0:
		return c.comparator[0] == '>'
	}
	return orEqual
}

// any reports whether test accepts a value of the operand.
func (o *operand) any(s *search, current document.Value, test func(document.Value) bool) bool {
	s.budget.Spend(stepWork + len(o.literal)/8)
	if !o.relative {
		return slices.ContainsFunc(s.constant(o), test)
	}
	found := false
	s.walk(current, o.segments, func(v document.Value) { found = found || test(v) })
	return found
}

func (s *search) constant(o *operand) []document.Value {
	if values, ok := s.constants[o]; ok {
		return values
	}
	from := s.root
	if o.literal != nil {
		from = document.New(o.literal, s.budget).Root()
	}
	values := s.collect(from, o.segments)
	if s.constants == nil {
		s.constants = map[*operand][]document.Value{}
	}
	s.constants[o] = values
	return values
}

const (
	maxPatternBytes  = 1024
	instructionBytes = 256 // bounds the memory, and the work to compile
	runeBytes        = 16  // of a character class, of which each instruction may get a copy

	classWork    = 128 << 10
	rangeWork    = 6 << 20
	maxParseWork = 48 << 20 // of all expressions in a path
)

// pattern is a regular expression. A match takes at most its instructions for each byte.
type pattern struct {
	*regexp.Regexp
	instructions int
}

// The parts of a regular expression that are slow to parse. Ignoring case visits each character of
// a range.
var (
	ignoresCase  = regexp.MustCompile(`\(\?[a-zU]*i`)
	wideRange    = regexp.MustCompile(`-(\\x\{|[\x{800}-\x{10ffff}])`)
	unicodeClass = regexp.MustCompile(`\\[pP]`)
)

// parseWork estimates the work of parsePattern beyond reading the text.
func parseWork(text string) int {
	text = text[:min(len(text), maxPatternBytes)]
	work := classWork * len(unicodeClass.FindAllString(text, -1))
	if ignoresCase.MatchString(text) {
		work += rangeWork * len(wideRange.FindAllString(text, -1))
	}
	return work
}

func parsePattern(text string) (*syntax.Regexp, error) {
	if len(text) > maxPatternBytes {
		return nil, fmt.Errorf("a regular expression may have %d bytes", maxPatternBytes)
	}
	return syntax.Parse(text, syntax.Perl)
}

// compile returns the zero pattern for an invalid text, which can come from the document.
func (s *search) compile(text string) pattern {
	s.budget.Spend(parseWork(text))
	s.budget.Hold(len(text) + instructionBytes*min(len(text), maxPatternBytes))
	parsed, err := parsePattern(text)
	if err != nil {
		return pattern{}
	}
	program, err := syntax.Compile(parsed.Simplify())
	if err != nil {
		return pattern{}
	}
	for _, instruction := range program.Inst {
		s.budget.Hold(instructionBytes + runeBytes*len(instruction.Rune))
	}
	compiled, _ := regexp.Compile(text) // nil on an error
	return pattern{Regexp: compiled, instructions: len(program.Inst)}
}

func (s *search) match(text, expression []byte) bool {
	p, ok := s.patterns[string(expression)]
	if !ok {
		p = s.compile(string(expression))
		if s.patterns == nil {
			s.patterns = map[string]pattern{}
		}
		s.patterns[string(expression)] = p
	}
	if p.instructions > maxPrepaidInstructions {
		return p.Regexp != nil && p.MatchReader(chargedReader{bytes.NewReader(text), s.budget, p.instructions})
	}
	s.budget.Spend((len(text) + 1) * p.instructions)
	return p.Regexp != nil && p.Match(text)
}

// maxPrepaidInstructions is the size up to which a pattern is charged for the whole text. A larger
// one, such as ^[0-9]{1,100}$, is charged for what it reads.
const maxPrepaidInstructions = 24

// chargedReader spends work for each character.
type chargedReader struct {
	text   *bytes.Reader
	budget *document.Budget
	work   int
}

// ReadRune returns the next character.
func (r chargedReader) ReadRune() (c rune, size int, err error) {
	r.budget.Spend(r.work)
	return r.text.ReadRune()
}
