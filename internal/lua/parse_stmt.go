package lua

func (p *parser) block() block {
	outer := len(p.fn.locals)
	b := p.statements()
	p.closeScope(outer)
	return b
}

func (p *parser) atBlockEnd() bool {
	switch p.token.kind {
	case "end", "else", "elseif", "until", tokenEOF:
		return true
	}
	return false
}

// statements parses a block and leaves its variables in scope.
func (p *parser) statements() (b block) {
	start, gotos, locals := p.size, len(p.fn.gotos), len(p.fn.locals)
	for last := false; !last && !p.atBlockEnd(); {
		switch {
		case p.accept(";"):
		case p.accept("::"):
			p.label(&b)
		default:
			last = p.token.kind == "return" || p.token.kind == "break"
			siblings := p.enterLevel()
			b.stmts = append(b.stmts, p.statement())
			p.leaveLevel(siblings)
			p.accept(";")
		}
	}
	p.resolveGotos(&b, gotos, locals)
	b.steps = 1 + p.size - start
	return b
}

func (p *parser) label(b *block) {
	name := p.name()
	if _, ok := b.labels[name]; ok {
		panic(p.errorf("label '%.200s' already defined", name))
	}
	p.expect("::")
	if b.labels == nil {
		b.labels = map[string]label{}
	}
	b.labels[name] = label{next: len(b.stmts), locals: len(p.fn.locals)}
}

func (p *parser) statement() stmt {
	switch line := p.line; {
	case p.accept("local"):
		return p.localStatement()
	case p.accept("if"):
		return p.ifStatement(line)
	case p.accept("while"):
		return p.whileStatement(line)
	case p.accept("repeat"):
		return p.repeatStatement(line)
	case p.accept("for"):
		return p.forStatement(line)
	case p.accept("function"):
		return p.functionStatement(line)
	case p.accept("return"):
		return p.returnStatement()
	case p.accept("do"):
		b := p.block()
		p.expectClosing("end", "do", line)
		return &b
	case p.accept("break"):
		if p.fn.loops == 0 {
			panic(p.syntaxError("no loop to break"))
		}
		return breakStmt{}
	case p.token.text == "goto" && p.lookAhead() == tokenName:
		p.next()
		name := p.name()
		p.fn.gotos = append(p.fn.gotos, pendingGoto{name, len(p.fn.locals)})
		return &gotoStmt{name}
	}
	return p.callOrAssignment()
}

func (p *parser) names() []string {
	names := []string{p.name()}
	for p.accept(",") {
		names = append(names, p.name())
	}
	return names
}

func (p *parser) localStatement() stmt {
	if p.accept("function") {
		name := p.declare(p.name())[0]
		return &localFunctionStmt{name, p.functionBody(p.line)}
	}
	names := p.names()
	var values exprList
	if p.accept("=") {
		values = listOf(p.expressions()...)
	}
	return &localStmt{p.declare(names...), values}
}

func (p *parser) ifStatement(line int) stmt {
	s := &ifStmt{}
	for more := true; more; more = p.accept("elseif") {
		condition := p.expression()
		p.expect("then")
		s.branches = append(s.branches, branch{condition, p.block()})
	}
	if p.accept("else") {
		s.branches = append(s.branches, branch{body: p.block()})
	}
	p.expectClosing("end", "if", line)
	return s
}

// loopBody parses "do … end" with the named variables in scope.
func (p *parser) loopBody(keyword string, line int, names ...string) ([]*local, block) {
	p.expect("do")
	outer, gotos := len(p.fn.locals), len(p.fn.gotos)
	locals := p.declare(names...)
	p.fn.loops++
	body := p.statements()
	p.fn.loops--
	p.closeScope(outer)
	p.resolveGotos(&block{}, gotos, outer) // they leave the scope of the loop variables too
	p.expectClosing("end", keyword, line)
	return locals, body
}

func (p *parser) whileStatement(line int) stmt {
	start := p.size
	condition := p.expression()
	_, body := p.loopBody("while", line)
	body.steps = p.size - start
	return &whileStmt{condition, body}
}

func (p *parser) repeatStatement(line int) stmt {
	start, outer := p.size, len(p.fn.locals)
	p.fn.loops++
	body := p.statements()
	p.fn.loops--
	p.expectClosing("until", "repeat", line)
	until := p.expression()
	p.closeScope(outer)
	body.steps = p.size - start
	return &repeatStmt{body, until}
}

func (p *parser) forStatement(line int) stmt {
	names := p.names()
	if len(names) == 1 && p.token.kind != "in" {
		return p.numericFor(line, names[0])
	}
	p.expect("in")
	s := &genericForStmt{site: sourceSite{p.line, varOrigin{"local", "(for generator)"}}}
	s.values = listOf(p.expressions()...)
	s.locals, s.body = p.loopBody("for", line, names...)
	return s
}

func (p *parser) numericFor(line int, name string) stmt {
	if !p.accept("=") {
		panic(p.syntaxError("'=' or 'in' expected"))
	}
	s := &numericForStmt{first: p.expression(), step: &constant{Int(1)}}
	p.expect(",")
	s.limit = p.expression()
	if p.accept(",") {
		s.step = p.expression()
	}
	s.site.line = p.line
	locals, body := p.loopBody("for", line, name)
	s.counter, s.body = locals[0], body
	return s
}

func (p *parser) functionStatement(line int) stmt {
	var name expr = p.resolve(p.name())
	for p.accept(".") {
		name = p.field(name)
		p.growTreeHeight()
	}
	var params []string
	if p.accept(":") {
		name, params = p.field(name), []string{"self"}
	}
	target := p.markAssigned(name)
	return &assignStmt{sourceSite{line: line}, target, functionExpr{p.functionBody(line, params...)}}
}

func (p *parser) returnStatement() stmt {
	if p.atBlockEnd() || p.token.kind == ";" {
		return &returnStmt{}
	}
	values := p.expressions()
	if call, ok := values[0].(*callExpr); ok && len(values) == 1 {
		return &tailCallStmt{call}
	}
	return &returnStmt{listOf(values...)}
}

func (p *parser) callOrAssignment() stmt {
	first := p.suffixedExpr()
	if call, ok := first.(*callExpr); ok {
		return call
	}
	targets := []variable{p.markAssigned(first)}
	for p.accept(",") {
		targets = append(targets, p.markAssigned(p.suffixedExpr()))
	}
	p.expect("=")
	values := p.expressions()
	if len(targets) == 1 && len(values) == 1 {
		return &assignStmt{p.currentSite(), targets[0], values[0]}
	}
	return &multiAssignStmt{p.currentSite(), targets, listOf(values...)}
}
