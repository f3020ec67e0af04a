package jsonpath

import (
	"encoding/json/jsontext"
	"fmt"
	"strings"
)

func (p *parser) or() condition {
	c := anyOf{p.and()}
	for p.accept("||") {
		c = append(c, p.and())
	}
	if len(c) == 1 {
		return c[0]
	}
	return c
}

func (p *parser) and() condition {
	c := allOf{p.test()}
	for p.accept("&&") {
		c = append(c, p.test())
	}
	if len(c) == 1 {
		return c[0]
	}
	return c
}

func (p *parser) test() condition {
	p.nesting++
	defer func() { p.nesting-- }()
	if p.nesting > maxNesting {
		p.fail(fmt.Sprintf("conditions may nest %d deep", maxNesting))
	}
	switch {
	case p.accept("!"):
		return not{p.test()}
	case p.accept("("):
		defer p.expect(")")
		return p.or()
	}
	left := p.operand()
	switch {
	case p.accept("!="):
		return not{comparison{left, p.operand(), "=="}}
	case p.accept("=~"):
		return comparison{left, p.pattern(), "=~"}
	}
	for _, comparator := range []string{"==", "<=", ">=", "<", ">"} {
		if p.accept(comparator) {
			return comparison{left, p.operand(), comparator}
		}
	}
	if left.literal != nil {
		p.fail("expected a comparison")
	}
	return exists{left}
}

func (p *parser) operand() *operand {
	switch {
	case p.accept("@"):
		return &operand{relative: true, segments: p.segments()}
	case p.accept("$"):
		return &operand{segments: p.segments()}
	case p.peek(`'"`):
		return &operand{literal: p.quoted()}
	}
	value, _ := jsontext.NewDecoder(strings.NewReader(p.rest)).ReadValue() // empty on an error
	p.rest = p.rest[len(value):]
	return &operand{literal: p.normalize(value)}
}

// pattern parses an operand that, if it is a string, must be a regular expression.
func (p *parser) pattern() *operand {
	o := p.operand()
	if text, err := jsontext.AppendUnquote(nil, o.literal); err == nil {
		p.work += parseWork(string(text))
		if p.work > maxParseWork {
			p.fail("the regular expressions have too many Unicode classes and ranges")
		} else if _, err := parsePattern(string(text)); err != nil {
			p.fail(err.Error())
		}
	}
	return o
}
