package lua

const (
	concatPrecedence = 4
	unaryPrecedence  = 7
)

var binaryOperators = map[string]struct {
	op         operator
	precedence int
}{
	"or":  {opOr, 1},
	"and": {opAnd, 2},
	"==":  {opEqual, 3},
	"~=":  {opNotEqual, 3},
	"<":   {opLess, 3},
	"<=":  {opLessOrEqual, 3},
	">":   {opGreater, 3},
	">=":  {opGreaterOrEqual, 3},
	"..":  {opConcat, concatPrecedence},
	"+":   {opAdd, 5},
	"-":   {opSub, 5},
	"*":   {opMul, 6},
	"/":   {opDiv, 6},
	"%":   {opMod, 6},
	"^":   {opPow, unaryPrecedence + 1},
}

func (p *parser) expressions() []expr {
	list := []expr{p.expression()}
	for p.accept(",") {
		list = append(list, p.expression())
	}
	return list
}

func (p *parser) expression() expr { return p.above(0) }

// above parses an expression whose binary operators have a precedence above the given one.
func (p *parser) above(precedence int) expr {
	siblings := p.enter()
	e := p.unary()
	for binaryOperators[p.token.kind].precedence > precedence {
		e = p.binary(e)
		p.addParent()
	}
	p.leave(siblings)
	return e
}

// binary parses an operator and its right side.
func (p *parser) binary(left expr) expr {
	switch b := binaryOperators[p.next().kind]; b.op {
	case opAnd, opOr:
		return &logicalExpr{left, p.above(b.precedence), b.op}
	case opConcat:
		parts := []expr{left, p.above(concatPrecedence)}
		for p.accept("..") {
			parts = append(parts, p.above(concatPrecedence))
		}
		return &concatExpr{p.here(), parts}
	case opPow: // right-associative
		return &arithmeticExpr{p.operands(left, p.above(b.precedence-1)), b.op}
	case opAdd, opSub, opMul, opDiv, opMod:
		return &arithmeticExpr{p.operands(left, p.above(b.precedence)), b.op}
	default:
		return &compareExpr{p.operands(left, p.above(b.precedence)), b.op}
	}
}

func (p *parser) operands(left, right expr) operands { return operands{p.here(), left, right} }

func (p *parser) unary() expr {
	switch {
	case p.accept("not"):
		return &notExpr{p.above(unaryPrecedence)}
	case p.accept("-"):
		return &negateExpr{p.operands(p.above(unaryPrecedence), nil)}
	case p.accept("#"):
		operand := p.above(unaryPrecedence)
		return &lengthExpr{p.here(), operand}
	}
	return p.simple()
}

func (p *parser) simple() expr {
	switch p.token.kind {
	case tokenNumber, tokenString, "nil":
		return &constant{p.next().value}
	case "true", "false":
		return &constant{Bool(p.next().kind == "true")}
	case "...":
		if !p.fn.chunk.variadic {
			panic(p.syntaxError("cannot use '...' outside a vararg function"))
		}
		p.next()
		p.fn.chunk.usesDots = true
		return dotsExpr{}
	case "{":
		return p.table()
	case "function":
		p.next()
		return functionExpr{p.functionBody(p.line)}
	}
	return p.suffixed()
}

// primary parses a name or an expression in parentheses.
func (p *parser) primary() expr {
	if p.token.kind == tokenName {
		return p.resolve(p.name())
	}
	line := p.line
	if !p.accept("(") {
		panic(p.syntaxError("unexpected symbol"))
	}
	e := p.expression()
	p.expectClosing(")", "(", line)
	if _, ok := e.(multiExpr); ok {
		return &firstValue{e}
	}
	return e
}

// suffixed parses a primary expression with the indexes and calls that follow it.
func (p *parser) suffixed() expr {
	e := p.primary()
	for {
		switch {
		case p.accept("."):
			e = p.field(e)
		case p.accept("["):
			key := p.expression()
			p.expect("]")
			e = &indexExpr{p.operands(e, key)}
		case p.accept(":"):
			name := p.name()
			e = p.call(e, String(name), origin{"method", name})
		case p.token.kind == "(" || p.token.kind == "{" || p.token.kind == tokenString:
			e = p.call(e, Nil(), originOf(e))
		default:
			return e
		}
		p.addParent()
	}
}

func (p *parser) field(object expr) expr {
	return &indexExpr{p.operands(object, &constant{String(p.name())})}
}

func (p *parser) call(target expr, method Value, callee origin) expr {
	e := &callExpr{site: site{p.line, callee}, target: target, method: method}
	switch p.token.kind {
	case "{", tokenString:
		e.args = listOf(p.simple())
	case "(":
		// Lua 5.1 rejects the line break after any token, but earlier releases only after ")".
		if p.line != p.lastLine && p.lastKind == ")" {
			panic(p.syntaxError("ambiguous syntax (function call x new statement)"))
		}
		p.next()
		if p.token.kind != ")" {
			e.args = listOf(p.expressions()...)
		}
		p.expectClosing(")", "(", e.site.line)
	default:
		panic(p.syntaxError("function arguments expected"))
	}
	return e
}

func (p *parser) table() expr {
	e, line := &tableExpr{}, p.line
	p.expect("{")
	for more := true; more && p.token.kind != "}"; more = p.accept(",") || p.accept(";") {
		key := p.tableKey()
		if key != nil {
			p.expect("=")
			e.keyed++
		}
		e.fields = append(e.fields, p.operands(key, p.expression()))
	}
	p.expectClosing("}", "{", line)
	if last := len(e.fields) - 1; last >= 0 && e.fields[last].left == nil {
		if rest, ok := e.fields[last].right.(multiExpr); ok {
			e.fields, e.rest = e.fields[:last], rest
		}
	}
	return e
}

// tableKey parses the key of a field in a constructor. It returns nil for a list item.
func (p *parser) tableKey() (key expr) {
	if p.accept("[") {
		key = p.expression()
		p.expect("]")
	} else if p.token.kind == tokenName && p.lookAhead() == "=" {
		key = &constant{String(p.name())}
	}
	return key
}

// functionBody parses "(parameters) … end". params are implicit parameters.
func (p *parser) functionBody(line int, params ...string) *Chunk {
	c := p.openFunction()
	p.expect("(")
	for more := p.token.kind != ")"; more; more = !c.variadic && p.accept(",") {
		switch {
		case p.token.kind == tokenName:
			params = append(params, p.name())
		case p.accept("..."):
			c.variadic = true
		default:
			panic(p.syntaxError("<name> or '...' expected"))
		}
	}
	p.expect(")")
	c.params = p.declare(params...)
	if c.variadic {
		c.arg = p.declare("arg")[0]
	}
	body := p.block()
	p.expectClosing("end", "function", line)
	return p.closeFunction(body)
}
