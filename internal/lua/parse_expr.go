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

func (p *parser) expression() expr { return p.exprAbovePrecedence(0) }

// exprAbovePrecedence parses an expression whose binary operators have a precedence above the given
// one.
func (p *parser) exprAbovePrecedence(precedence int) expr {
	siblings := p.enterLevel()
	e := p.unaryExpr()
	for binaryOperators[p.token.kind].precedence > precedence {
		e = p.binaryExpr(e)
		p.growTreeHeight()
	}
	p.leaveLevel(siblings)
	return e
}

// binaryExpr parses an operator and its right side.
func (p *parser) binaryExpr(left expr) expr {
	switch b := binaryOperators[p.next().kind]; b.op {
	case opAnd, opOr:
		return &logicalExpr{left, p.exprAbovePrecedence(b.precedence), b.op}
	case opConcat:
		parts := []expr{left, p.exprAbovePrecedence(concatPrecedence)}
		for p.accept("..") {
			parts = append(parts, p.exprAbovePrecedence(concatPrecedence))
		}
		return &concatExpr{p.currentSite(), parts}
	case opPow: // right-associative
		return &arithmeticExpr{p.operands(left, p.exprAbovePrecedence(b.precedence-1)), b.op}
	case opAdd, opSub, opMul, opDiv, opMod:
		return &arithmeticExpr{p.operands(left, p.exprAbovePrecedence(b.precedence)), b.op}
	default:
		return &compareExpr{p.operands(left, p.exprAbovePrecedence(b.precedence)), b.op}
	}
}

func (p *parser) operands(left, right expr) operands { return operands{p.currentSite(), left, right} }

func (p *parser) unaryExpr() expr {
	switch {
	case p.accept("not"):
		return &notExpr{p.exprAbovePrecedence(unaryPrecedence)}
	case p.accept("-"):
		return &negateExpr{p.operands(p.exprAbovePrecedence(unaryPrecedence), nil)}
	case p.accept("#"):
		operand := p.exprAbovePrecedence(unaryPrecedence)
		return &lengthExpr{p.currentSite(), operand}
	}
	return p.simpleExpr()
}

func (p *parser) simpleExpr() expr {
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
		return varargExpr{}
	case "{":
		return p.table()
	case "function":
		p.next()
		return functionExpr{p.functionBody(p.line)}
	}
	return p.suffixedExpr()
}

// primaryExpr parses a name or an expression in parentheses.
func (p *parser) primaryExpr() expr {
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

// suffixedExpr parses a primary expression with the indexes and calls that follow it.
func (p *parser) suffixedExpr() expr {
	e := p.primaryExpr()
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
			e = p.call(e, String(name), varOrigin{"method", name})
		case p.token.kind == "(" || p.token.kind == "{" || p.token.kind == tokenString:
			e = p.call(e, Nil(), originOf(e))
		default:
			return e
		}
		p.growTreeHeight()
	}
}

func (p *parser) field(object expr) expr {
	return &indexExpr{p.operands(object, &constant{String(p.name())})}
}

func (p *parser) call(target expr, method Value, callee varOrigin) expr {
	e := &callExpr{site: sourceSite{p.line, callee}, target: target, method: method}
	switch p.token.kind {
	case "{", tokenString:
		e.args = listOf(p.simpleExpr())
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
