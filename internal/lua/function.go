package lua

// Chunk is the compiled code of a source text, or of one function in it.
type Chunk struct {
	source   string // the name in error messages
	params   []*local
	variadic bool
	arg      *local     // Lua 5.0's table of extra arguments; nil if the code does not refer to it
	usesDots bool       // the code contains ..., which leaves arg nil
	upvalues []*upvalue // the variables of enclosing functions that the code refers to
	body     block
	slots    int // for local variables
	height   int // of the tree
	tokens   int // of the whole source; set in the outermost function
}

// Bytes estimates the memory of a compiled chunk, as a run is charged for loading one.
func (c *Chunk) Bytes() int64 { return int64(c.tokens) * objectBytes }

// Native is a function written in Go. It reads its arguments with Thread.Arg and the Check methods,
// pushes its results, and returns their number. It raises an error by panicking with an *Error.
type Native func(t *Thread) int

// Function is a Lua closure or a native function.
type Function struct {
	chunk    *Chunk
	captured []Value // for each of chunk.upvalues, a copy of the variable's slot
	native   Native
	library  bool // the native function was made by NewLibrary
}

// Value returns the function as a value.
func (fn *Function) Value() Value { return Value{ref: fn} }

// Value returns a new function that calls f.
func (f Native) Value() Value { return Value{ref: &Function{native: f}} }

// Value returns a new function that runs the chunk.
func (c *Chunk) Value() Value { return Value{ref: &Function{chunk: c}} }
