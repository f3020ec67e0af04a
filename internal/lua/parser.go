package lua

import "fmt"

// parser builds the tree of a chunk in one pass, by recursive descent.
type parser struct {
	lexer
	thread *Thread // the thread that runs loadstring, or nil

	token    token
	lastKind string // of the previous token
	lastLine int
	size     int // counts toward maxTokens
	levels   int // counts toward maxSyntaxLevels
	height   int // of the highest tree completed at this level

	fn      *functionScope
	visible map[string]*local
}

// Compile compiles Lua source text. Error messages refer to it by name.
func Compile(text, name string) (chunk *Chunk, err error) {
	err = catch(func() { chunk = parse(nil, text, name) })
	return chunk, err
}

func parse(t *Thread, text, name string) *Chunk {
	p := &parser{
		lexer:   lexer{source: name, input: text, line: 1},
		thread:  t,
		visible: map[string]*local{},
	}
	p.next()
	p.openFunction().variadic = true
	chunk := p.closeFunction(p.block())
	p.expect(tokenEOF)
	chunk.tokens = p.size
	return chunk
}

// chargeToken accounts for a token, or for other work of about that size.
func (p *parser) chargeToken() {
	if p.size++; p.size > maxTokens {
		panic(p.errorf("chunk has more than %d tokens", maxTokens))
	}
	if p.thread != nil {
		p.thread.ChargeBytes(objectBytes)
		p.thread.ChargeStack(4 * p.levels) // a level takes several calls
	}
}

// next consumes the current token and returns it.
func (p *parser) next() token {
	p.chargeToken()
	current := p.token
	p.lastKind, p.lastLine = current.kind, p.line
	p.token = p.scan()
	return current
}

// lookAhead returns the kind of the token after the current one.
func (p *parser) lookAhead() string {
	ahead := p.lexer
	return ahead.scan().kind
}

func (p *parser) syntaxError(format string, args ...any) *Error {
	return p.errorNear(fmt.Sprintf(format, args...), p.token.text)
}

func (p *parser) accept(kind string) bool {
	if p.token.kind != kind {
		return false
	}
	p.next()
	return true
}

func (p *parser) expect(kind string) token {
	if p.token.kind != kind {
		panic(p.syntaxError("'%s' expected", kind))
	}
	return p.next()
}

// expectClosing expects the token that ends a construct which began at line.
func (p *parser) expectClosing(kind, opening string, line int) {
	if p.token.kind != kind && line != p.line {
		panic(p.syntaxError("'%s' expected (to close '%s' at line %d)", kind, opening, line))
	}
	p.expect(kind)
}

func (p *parser) name() string {
	p.size += len(p.token.text) / 64 // labels and global names are hashed at run time
	return p.expect(tokenName).text
}

// currentSite is the site of an operation that ends with the previous token.
func (p *parser) currentSite() sourceSite { return sourceSite{line: p.lastLine} }

// enterLevel begins a nested statement or expression. Its result must be passed to leave.
func (p *parser) enterLevel() (siblingHeight int) {
	if p.levels++; p.levels > maxSyntaxLevels {
		panic(p.errorf("chunk has too many syntax levels"))
	}
	siblingHeight, p.height = p.height, 0
	return siblingHeight
}

func (p *parser) leaveLevel(siblingHeight int) {
	p.levels--
	p.growTreeHeight()
	p.height = max(p.height, siblingHeight)
}

// growTreeHeight accounts for a node above everything that has been parsed at this level.
func (p *parser) growTreeHeight() {
	if p.height++; p.height > maxHeight {
		panic(p.syntaxError("function or expression too complex"))
	}
}
