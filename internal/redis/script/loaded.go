package script

import "repld/internal/lua"

// keptLibraries is how many libraries an engine keeps loaded.
const keptLibraries = 64

// functions are those of a library, ready to be called. It is run for them anew, so that what one call leaves in its variables is not there for the next, unless no call can leave anything.
func (e *Engine) functions(b *Library) []Function {
	if list := e.loaded[b]; list != nil {
		return list
	}
	list := e.register(b)
	callbacks := make([]lua.Value, len(list))
	for i, f := range list {
		callbacks[i] = f.callback.Value()
	}
	if !e.l.Stateless(callbacks) {
		return list
	}
	if e.loaded == nil || len(e.loaded) >= keptLibraries {
		e.loaded = map[*Library][]Function{}
	}
	e.loaded[b] = list
	return list
}
