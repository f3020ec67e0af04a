package script

import "repld/internal/lua"

// maxInstanceBytes bounds the memory of the libraries that an engine keeps, apart from the last one
// that it has used.
const maxInstanceBytes = 32 << 20

// instance is the result of running a library's body in one engine.
type instance struct {
	functions functionSet
	state     *lua.Snapshot // nil if the instance can serve only one call
}

// instantiate returns an instance of a library in the state in which its body has left it. No call
// sees what an earlier one has changed, so results do not depend on the node, on the engine or on
// restarts. The caller restores its state after the run.
func (e *Engine) instantiate(b *Library) *instance {
	if in, ok := e.instances.Get(b); ok {
		return in
	}
	in := &instance{functions: e.runLibraryBody(b)}
	callbacks := make([]lua.Value, len(in.functions.list))
	for i, f := range in.functions.list {
		callbacks[i] = f.callback.Value()
	}
	if state := e.l.Snapshot(callbacks); state != nil {
		in.state = state
		e.instances.Put(b, in, b.Size.Total()+state.Bytes())
		e.instances.Trim(maxInstanceBytes)
	}
	return in
}
