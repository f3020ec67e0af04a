package script

import "repld/internal/lua"

// maxCachedLibraries is how many libraries an engine keeps loaded.
const maxCachedLibraries = 64

// callableFunctions returns the callable functions of a library. It reruns the library for every
// call, so that no call sees variables changed by an earlier one. Stateless libraries are cached
// instead.
func (e *Engine) callableFunctions(b *Library) []Function {
	if list := e.loaded[b]; list != nil {
		return list
	}
	list := e.runLibraryBody(b)
	callbacks := make([]lua.Value, len(list))
	for i, f := range list {
		callbacks[i] = f.callback.Value()
	}
	if !e.l.Stateless(callbacks) {
		return list
	}
	if e.loaded == nil || len(e.loaded) >= maxCachedLibraries {
		e.loaded = map[*Library][]Function{}
	}
	e.loaded[b] = list
	return list
}
