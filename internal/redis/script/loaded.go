package script

import (
	lua "github.com/yuin/gopher-lua"
)

// keptLibraries is how many libraries an engine keeps loaded.
const keptLibraries = 64

// functions are those of a library, ready to be called. It is run for them anew, so that what one call leaves in its variables is not there for the next, unless no call can leave anything.
func (e *Engine) functions(b *Library) ([]Function, error) {
	if list := e.loaded[b]; list != nil {
		return list, nil
	}
	list, err := e.register(b)
	if err != nil {
		return nil, err
	}
	seen := map[*lua.LFunction]bool{}
	for _, f := range list {
		if !e.constant(f.callback, seen) {
			return list, nil
		}
	}
	if e.loaded == nil || len(e.loaded) >= keptLibraries {
		e.loaded = map[*Library][]Function{}
	}
	e.loaded[b] = list
	return list, nil
}

// constant reports whether calls of a function find the variables around it as they were: it assigns to none, none is a table that can be changed, and the same is true for functions among them.
func (e *Engine) constant(f *lua.LFunction, seen map[*lua.LFunction]bool) bool {
	if f.IsG || seen[f] {
		return true
	}
	seen[f] = true
	if assigns(f.Proto) {
		return false
	}
	for _, variable := range f.Upvalues {
		switch v := variable.Value().(type) {
		case lua.LString, lua.LNumber, lua.LBool, *lua.LNilType:
		case *lua.LFunction:
			if !e.constant(v, seen) {
				return false
			}
		case *lua.LTable:
			if !e.isShut(v) {
				return false
			}
		default:
			return false
		}
	}
	return true
}

// assigns reports whether code sets variables of a function around it.
func assigns(p *lua.FunctionProto) bool {
	for _, instruction := range p.Code {
		if operation(instruction) == lua.OP_SETUPVAL {
			return true
		}
	}
	for _, inner := range p.FunctionPrototypes {
		if assigns(inner) {
			return true
		}
	}
	return false
}

// operation is what an instruction does.
func operation(instruction uint32) int { return int(instruction >> 26) }
