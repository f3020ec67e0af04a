package script

import (
	"slices"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// Libraries of job queues paste dozens of local functions before each script, of which a run calls a few. Making them takes longer than the calls. So the statements that make the same
// in every run are a preamble, which an engine runs once, and the others are the body of a function that the preamble returns.
//
// A statement is of the preamble if it gives one local name to a function, or to redis.call or redis.pcall, and
//
//   - the script has that name once at its top, does not use it before, and assigns to it nowhere;
//   - of the names at the top it uses only itself and those of the preamble.

// mostStatements bounds the work: each one is compiled by itself.
const mostStatements = 1000

// withPreamble compiles a script to a chunk that returns its body; nil if it has no preamble.
func withPreamble(top []ast.Stmt) *lua.FunctionProto {
	if len(top) > mostStatements {
		return nil
	}
	declared, varies, uses := map[string]int{}, map[string]bool{}, make([]names, len(top))
	for i, s := range top {
		alone := s
		if local, ok := s.(*ast.LocalAssignStmt); ok {
			alone = &ast.ReturnStmt{Exprs: local.Exprs} // or a function's own name would not be among its globals
			for _, name := range local.Names {
				declared[name]++
			}
		}
		// By itself a statement takes the names at the top for globals, and the compiler tells which it means.
		proto, err := lua.Compile([]ast.Stmt{alone}, scriptChunk)
		if err != nil {
			return nil // a goto
		}
		uses[i] = names{}
		globalsOf(proto, uses[i], varies)
	}
	var preamble, body []ast.Stmt
	fixed, used := names{}, names{}
	for i, s := range top {
		name, ok := constantLocal(s)
		ok = ok && declared["redis"] == 0 && declared[name] == 1 && !varies[name] && !used[name]
		for other := range uses[i] {
			ok = ok && (declared[other] == 0 || fixed[other] || other == name)
			used[other] = true
		}
		if ok {
			preamble, fixed[name] = append(preamble, s), true
		} else {
			body = append(body, s)
		}
	}
	if len(preamble) == 0 {
		return nil
	}
	returns := &ast.ReturnStmt{Exprs: []ast.Expr{&ast.FunctionExpr{ParList: &ast.ParList{}, Stmts: body}}}
	proto, _ := lua.Compile(append(preamble, returns), scriptChunk) // nil if the body speaks of ...
	return proto
}

type names = map[string]bool

// constantLocal is the name that a statement gives to what may be the same in every run.
func constantLocal(s ast.Stmt) (name string, ok bool) {
	local, ok := s.(*ast.LocalAssignStmt)
	if !ok || len(local.Names) != 1 || len(local.Exprs) != 1 {
		return "", false
	}
	switch v := local.Exprs[0].(type) {
	case *ast.FunctionExpr:
		return local.Names[0], true
	case *ast.AttrGetExpr:
		library, _ := v.Object.(*ast.IdentExpr)
		field, _ := v.Key.(*ast.StringExpr)
		return local.Names[0], library != nil && field != nil && library.Value == "redis" && slices.Contains([]string{"call", "pcall"}, field.Value)
	}
	return "", false
}

// globalsOf adds the globals that code uses to used, and those that it assigns to to assigned as well.
func globalsOf(p *lua.FunctionProto, used, assigned names) {
	const constant = 1<<18 - 1 // these bits of an instruction choose one
	for _, instruction := range p.Code {
		if op := operation(instruction); op == lua.OP_GETGLOBAL || op == lua.OP_SETGLOBAL {
			name := p.Constants[instruction&constant].String()
			used[name] = true
			assigned[name] = assigned[name] || op == lua.OP_SETGLOBAL
		}
	}
	for _, inner := range p.FunctionPrototypes {
		globalsOf(inner, used, assigned)
	}
}

// keptBodies is of how many scripts an engine keeps the body.
const keptBodies = 256

// body is the function that a run of p calls.
func (e *Engine) body(p *Program) (*lua.LFunction, error) {
	if fn := e.bodies[p]; fn != nil {
		return fn, nil
	}
	fn := e.l.NewFunctionFromProto(p.proto)
	fn.Env = e.globals
	if p.preamble {
		e.l.Push(fn)
		if err := e.l.PCall(0, 1, nil); err != nil {
			return nil, err
		}
		fn = e.l.Get(-1).(*lua.LFunction)
		e.l.Pop(1)
	}
	if e.bodies == nil || len(e.bodies) >= keptBodies {
		e.bodies = map[*Program]*lua.LFunction{}
	}
	e.bodies[p] = fn
	return fn, nil
}
