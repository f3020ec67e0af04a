package script

import (
	"context"
	"crypto/sha1" // as scripts are named
	"strings"

	"repld/internal/lua"
	"repld/internal/redis/resp"
)

// Library is a compiled function library: Lua code that registers functions when it runs.
type Library struct {
	Name      string
	SHA       [sha1.Size]byte
	Functions []Function // in the order in which they are registered
	Size      Size
	chunk     *lua.Chunk
	positions map[string]int // see functionSet
}

// Function is a function that a library has registered.
type Function struct {
	Name        string
	Description string // "" if there is none
	Flags       Flags
	callback    *lua.Function // belongs to the engine that registered it
}

// Function returns the function with the given name, ignoring case, or nil if there is none.
func (b *Library) Function(name string) *Function {
	return functionSet{b.Functions, b.positions}.find(name)
}

// functionSet holds the functions that a library has registered.
type functionSet struct {
	list      []Function
	positions map[string]int // in list, by lower-case name
}

func (s functionSet) find(name string) *Function {
	if i, ok := s.positions[strings.ToLower(name)]; ok {
		return &s.list[i]
	}
	return nil
}

const errBadName = clientError("Library names can only contain letters, numbers, or underscores(_) and must be at least one character long")

func nameOK(name string) bool {
	for _, c := range []byte(name) {
		if (c < '0' || c > '9') && (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && c != '_' {
			return false
		}
	}
	return name != ""
}

// LibraryName returns the name from a library's shebang line, "#!lua name=…".
func LibraryName(source []byte) (string, error) {
	if len(source) < 2 || source[0] != '#' || source[1] != '!' {
		return "", clientError("Missing library metadata")
	}
	line, _, ended := strings.Cut(string(source), "\n")
	words, ok := resp.SplitArgs(line)
	if !ended || !ok {
		return "", clientError("Invalid library metadata")
	}
	name, given := "", false
	for _, word := range words[1:] {
		if len(word) < 5 || !strings.EqualFold(word[:5], "name=") {
			return "", clientErrorf("Invalid metadata value given: %s", word)
		}
		if given {
			return "", clientError("Invalid metadata value, name argument was given multiple times")
		}
		name, given = word[5:], true
	}
	switch engine := words[0][2:]; {
	case !given:
		return "", clientError("Library name was not given")
	case !nameOK(name):
		return "", errBadName
	case !strings.EqualFold(engine, "lua"):
		return "", clientErrorf("Engine '%s' not found", engine)
	}
	return name, nil
}

// loadAllowance is how many bytes a library may allocate while it registers its functions.
const loadAllowance = 256 << 20

// Load compiles a library and runs it once to discover its functions.
func (e *Engine) Load(ctx context.Context, source []byte, host Host) (*Library, error) {
	name, err := LibraryName(source)
	if err != nil {
		return nil, err
	}
	b := &Library{Name: name, SHA: sha1.Sum(source)}
	_, text, _ := strings.Cut(string(source), "\n")
	if b.chunk, err = lua.Compile("\n"+text, libraryChunk); err != nil {
		return nil, clientErrorf("Error compiling function: %v", err)
	}
	b.Size = Size{int64(len(source)), b.chunk.Bytes()}
	var set functionSet
	err = e.run(ctx, host, loadAllowance, func() { set = e.runLibraryBody(b) })
	switch {
	case ctx.Err() != nil:
		return nil, clientError("Error registering functions: ERR FUNCTION LOAD timeout")
	case err != nil:
		text, _ := describeError(err)
		return nil, clientErrorf("Error registering functions: %s", text)
	case len(set.list) == 0:
		return nil, clientError("No functions registered")
	}
	b.positions = set.positions
	for _, f := range set.list {
		f.callback = nil
		b.Functions = append(b.Functions, f)
	}
	return b, nil
}

// Call runs a function of a library and writes its result, or its error, as the reply.
func (e *Engine) Call(ctx context.Context, b *Library, name string, keys, args [][]byte, host Host, w *resp.Writer) {
	var state *lua.Snapshot
	defer func() { e.l.Restore(state) }()
	e.runAndReply(ctx, name, libraryChunk, host, w, func() lua.Value {
		in := e.instantiate(b)
		state = in.state
		f := in.functions.find(name)
		e.l.SetGlobals(e.functionGlobals)
		return e.l.Call(f.callback.Value(), stringList(e.l, keys), stringList(e.l, args))
	})
}

// runLibraryBody runs a library and returns the functions that it registers. The library body can
// use only the registration API; its functions later get the full script API.
func (e *Engine) runLibraryBody(b *Library) functionSet {
	set := functionSet{positions: map[string]int{}}
	e.registered = &set
	defer func() { e.registered = nil }()
	e.l.SetGlobals(e.loadGlobals)
	e.l.Call(b.chunk.Value())
	return set
}

// registerFunction implements redis.register_function.
func (e *Engine) registerFunction(l *lua.Thread) int {
	if e.registered == nil {
		raise(l, "redis.register_function can only be called on FUNCTION LOAD command")
	}
	l.AbortIfCanceled() // a long name takes long to check
	var f Function
	var err error
	switch l.NumArgs() {
	case 1:
		f, err = parseNamedArgs(l, l.Arg(1))
	case 2:
		f, err = parsePositionalArgs(l.Arg(1), l.Arg(2))
	default:
		err = clientError("wrong number of arguments to redis.register_function")
	}
	switch {
	case err != nil:
	case !nameOK(f.Name):
		err = errBadName
	case e.registered.find(f.Name) != nil: // function names are case-insensitive
		err = clientError("Function already exists in the library")
	}
	if err != nil {
		raise(l, err.Error())
	}
	e.registered.positions[strings.ToLower(f.Name)] = len(e.registered.list)
	e.registered.list = append(e.registered.list, f)
	return 0
}

func parsePositionalArgs(name, callback lua.Value) (f Function, err error) {
	var ok bool
	if f.Name, ok = name.ToString(); !ok {
		return f, clientError("first argument to redis.register_function must be a string")
	}
	if f.callback, ok = callback.AsFunction(); !ok {
		return f, clientError("second argument to redis.register_function must be a function")
	}
	return f, nil
}

// parseNamedArgs parses {function_name=…, callback=…, description=…, flags={…}}.
func parseNamedArgs(l *lua.Thread, v lua.Value) (f Function, err error) {
	t, ok := v.AsTable()
	if !ok {
		return f, clientError("calling redis.register_function with a single argument is only applicable to Lua table (representing named arguments).")
	}
	given := false
	for key, v := range l.Pairs(t) {
		name, ok := key.ToString()
		if !ok {
			return f, clientError("named argument key given to redis.register_function is not a string")
		}
		switch strings.ToLower(name) {
		case "function_name":
			if f.Name, given = v.ToString(); !given {
				return f, clientError("function_name argument given to redis.register_function must be a string")
			}
		case "description":
			if f.Description, ok = v.ToString(); !ok {
				return f, clientError("description argument given to redis.register_function must be a string")
			}
		case "callback":
			if f.callback, ok = v.AsFunction(); !ok {
				return f, clientError("callback argument given to redis.register_function must be a function")
			}
		case "flags":
			if f.Flags, err = parseFlagList(v); err != nil {
				return f, err
			}
		default:
			return f, clientError("unknown argument given to redis.register_function")
		}
	}
	switch {
	case !given:
		return f, clientError("redis.register_function must get a function name argument")
	case f.callback == nil:
		return f, clientError("redis.register_function must get a callback argument")
	}
	return f, nil
}

func parseFlagList(v lua.Value) (flags Flags, err error) {
	t, ok := v.AsTable()
	if !ok {
		return 0, clientError("flags argument to redis.register_function must be a table representing function flags")
	}
	for i := 1; !t.Item(i).IsNil(); i++ {
		name, _ := t.Item(i).ToString()
		f, ok := flagNamed(strings.ToLower(name))
		if !ok {
			return 0, clientError("unknown flag given")
		}
		flags |= f
	}
	return flags, nil
}
