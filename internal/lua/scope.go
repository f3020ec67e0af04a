package lua

import "slices"

// functionScope is the parser's state for one function.
type functionScope struct {
	outer       *functionScope
	outerHeight int
	chunk       *Chunk
	locals      []*local // in scope, by slot
	upvalues    map[*local]*upvalue
	loops       int // around the current statement
	gotos       []pendingGoto
}

// pendingGoto is a goto whose label has not been found yet.
type pendingGoto struct {
	label  string
	locals int // the number of local variables in scope
}

// callHeight is the Go stack that a call itself needs, in levels of the tree.
const callHeight = 3

func (p *parser) openFunction() *Chunk {
	p.fn = &functionScope{
		outer:       p.fn,
		outerHeight: p.height,
		chunk:       &Chunk{source: p.source},
		upvalues:    map[*local]*upvalue{},
	}
	p.height = 0
	return p.fn.chunk
}

func (p *parser) closeFunction(body block) *Chunk {
	if len(p.fn.gotos) > 0 {
		panic(p.errorf("no visible label '%.200s' for goto", p.fn.gotos[0].label))
	}
	p.closeScope(0)
	c := p.fn.chunk
	c.body, c.height = body, p.height+callHeight
	if c.arg != nil && !c.arg.used {
		c.arg = nil
	}
	p.fn, p.height = p.fn.outer, p.fn.outerHeight
	return c
}

// declare brings new local variables into scope.
func (p *parser) declare(names ...string) []*local {
	f, first := p.fn, len(p.fn.locals)
	if first+len(names) > maxLocals {
		panic(p.errorf("function has more than %d local variables", maxLocals))
	}
	for _, name := range names {
		l := &local{name: name, slot: len(f.locals), owner: f.chunk, shadowed: p.visible[name]}
		f.locals, p.visible[name] = append(f.locals, l), l
	}
	f.chunk.slots = max(f.chunk.slots, len(f.locals))
	return slices.Clone(f.locals[first:])
}

// closeScope ends the scope of all but the first keep local variables.
func (p *parser) closeScope(keep int) {
	for _, l := range slices.Backward(p.fn.locals[keep:]) {
		l.boxed = l.captured && l.assigned
		p.visible[l.name] = l.shadowed
	}
	p.fn.locals = p.fn.locals[:keep]
}

// resolve returns the variable that a name refers to.
func (p *parser) resolve(name string) variable {
	l := p.visible[name]
	if l == nil {
		return &globalExpr{p.currentSite(), String(name), hashOf(String(name))}
	}
	l.used = true
	if l.owner == p.fn.chunk {
		return l
	}
	l.captured = true
	return p.upvalueIn(p.fn, l)
}

// upvalueIn makes f, and the functions between f and the declaration, capture l.
func (p *parser) upvalueIn(f *functionScope, l *local) *upvalue {
	if f.chunk == l.owner {
		return nil
	}
	u := f.upvalues[l]
	if u == nil {
		p.chargeToken()
		u = &upvalue{variable: l, index: len(f.chunk.upvalues), outer: p.upvalueIn(f.outer, l)}
		f.upvalues[l], f.chunk.upvalues = u, append(f.chunk.upvalues, u)
	}
	return u
}

// markAssigned records that the expression just parsed is assigned to.
func (p *parser) markAssigned(e expr) variable {
	v, ok := e.(variable)
	if !ok || p.lastKind == ")" {
		panic(p.syntaxError("syntax error"))
	}
	switch v := v.(type) {
	case *local:
		v.assigned = true
	case *upvalue:
		v.variable.assigned, v.variable.assignedByClosure = true, true
	}
	return v
}

// resolveGotos matches the pending gotos from first on with the labels of the block just parsed.
// The others leave the block, before which outerLocals variables were in scope.
func (p *parser) resolveGotos(b *block, first, outerLocals int) {
	pending := p.fn.gotos[:first]
	for _, g := range p.fn.gotos[first:] {
		p.chargeToken()
		switch l, ok := b.labels[g.label]; {
		case !ok:
			pending = append(pending, pendingGoto{g.label, outerLocals})
		case l.locals > g.locals && (l.next < len(b.stmts) || p.token.kind == "until"):
			panic(p.errorf("goto '%.200s' jumps into the scope of a local variable", g.label))
		}
	}
	p.fn.gotos = pending
}
