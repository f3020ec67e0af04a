package json

import (
	"errors"
	"fmt"

	"repld/internal/base/writelimit"
	"repld/internal/redis/commands"
	"repld/internal/redis/json/document"
	"repld/internal/redis/json/jsonpath"
	"repld/internal/redis/resp"
)

// refusal is an error reply. It takes the place of whatever the command has replied so far.
type refusal string

func (r refusal) Error() string { return string(r) }

const (
	errNoKey  refusal = "ERR could not perform this operation on a key that doesn't exist"
	errNoPath refusal = "ERR Path does not exist"
	errSyntax refusal = commands.SyntaxError
)

// invalid turns an error about an argument into a refusal, unless it concerns a limit.
func invalid(err error) error {
	if _, limited := limitOf(err); err == nil || limited {
		return err
	}
	return refusal("ERR " + commands.SingleLine(err.Error()))
}

func limitOf(err error) (writelimit.Limit, bool) {
	switch {
	case errors.Is(err, document.ErrDepth):
		return writelimit.DocumentDepth, true
	case errors.Is(err, document.ErrSize):
		return writelimit.DocumentSize, true
	}
	return writelimit.PathWork, errors.Is(err, document.ErrWork)
}

// call is one execution of a command.
type call struct {
	*commands.Call
	budget document.Budget
	stored commands.ModuleValue
	doc    *document.Document // that of stored; nil if the key does not exist
}

// handler plans edits of call.doc and writes the reply. The edits are saved only if it succeeds.
type handler func(*call) error

func (h handler) do(outer *commands.Call) error {
	c := &call{Call: outer, budget: document.Budget{Reserve: outer.Reserve}}
	defer c.stored.Release()
	begin := c.W.Len()
	err := c.budget.Run(func() error {
		if err := h(c); err != nil || c.doc == nil {
			return err
		}
		c.leaveMemo()
		if c.doc.IsCut() {
			defer c.Txn.MarkCut(c.Args[1])
		}
		return c.stored.Replace(c.doc.Edits())
	})
	if text, ok := errors.AsType[refusal](err); ok {
		c.W.Truncate(begin)
		return c.Fail(string(text))
	}
	if limit, ok := limitOf(err); ok {
		c.W.Truncate(begin)
		return limit.Mark(resp.Errorf("ERR", "%v", err))
	}
	return err
}

// open reads a document in the place of the previous one.
func (c *call) open(key []byte) (err error) {
	c.stored.Release()
	c.doc = nil
	if c.stored, err = c.OpenModuleValue(key, ID); err != nil {
		return err
	}
	if c.Cmd.Has(commands.Read) {
		c.CountHitOrMiss(c.stored.Exists)
	}
	if c.stored.Exists {
		c.doc = document.New(c.stored.Bytes, &c.budget)
		if memo, ok := c.ModuleMemo.(*document.Memo); ok {
			c.doc.UseMemo(memo)
		}
	}
	return nil
}

// leaveMemo spares the next command of a transaction or script the scan of the same document.
func (c *call) leaveMemo() {
	if !c.InExec && !c.Script {
		return
	}
	if memo := c.doc.TakeMemo(); memo != nil {
		c.ModuleMemo = memo
	}
}

// beginPath begins the work for one of several paths or keys. That of plain paths does not add up.
func (c *call) beginPath(path *jsonpath.Path) (end func()) {
	if path.IsPlain() {
		return c.budget.Lend()
	}
	return func() {}
}

// pathArg parses argument i. Without that argument, it returns the legacy path of the root.
func (c *call) pathArg(i int) (*jsonpath.Path, error) {
	if i >= len(c.Args) {
		return &jsonpath.Path{Legacy: true}, nil
	}
	const parsedPerByte = 32
	size := parsedPerByte * min(len(c.Args[i]), jsonpath.MaxBytes)
	c.budget.Allocate(size)
	path, err := jsonpath.Parse(c.Args[i])
	if err == nil && !path.IsPlain() {
		c.budget.Spend(size)
	}
	return path, invalid(err)
}

// openPath opens the command's key, and parses the optional path that follows it.
func (c *call) openPath(maxArgs int) (*jsonpath.Path, error) {
	if len(c.Args) > maxArgs {
		return nil, c.FailArity()
	}
	key := c.Cmd.Keys.First
	path, err := c.pathArg(key + 1)
	if err != nil {
		return nil, err
	}
	return path, c.open(c.Args[key])
}

// valueArg parses argument i as JSON.
func (c *call) valueArg(i int) (document.Value, error) {
	c.budget.Hold(len(c.Args[i]))
	l, err := document.Parse(c.Args[i])
	return document.New(l.Text, &c.budget).Root(), invalid(err)
}

// values are the JSON arguments of a write, which are parsed before it takes the sequencer lock.
type values struct {
	list []document.Literal
	err  error
}

// parseValues returns a commands.Command.Prepare for each step'th argument from first on.
func parseValues(first, step int) func(args [][]byte) any {
	return func(args [][]byte) any {
		var v values
		for i := first; i < len(args) && v.err == nil; i += step {
			l, err := document.Parse(args[i])
			v.list, v.err = append(v.list, l), invalid(err)
		}
		return v
	}
}

// prepared asks for the memory of the parsed arguments, and returns them.
func (c *call) prepared() (any, error) {
	for _, arg := range c.Args {
		if err := c.Reserve(len(arg) + document.ValueBytes); err != nil {
			return nil, err
		}
	}
	return c.Prepared(), nil
}

func (c *call) preparedValues() ([]document.Literal, error) {
	p, err := c.prepared()
	if err != nil {
		return nil, err
	}
	return p.(values).list, p.(values).err
}

const anyKind document.Kind = ""

// eachMatch calls reply, which writes one result, for the matches of a kind.
//
// A modern path gets an array, with nil for a match of another kind. A legacy read gets the result
// of the first match. A legacy write changes all that it can, and gets the last result.
func (c *call) eachMatch(path *jsonpath.Path, kind document.Kind, reply func(document.Value) error) error {
	if c.doc == nil {
		return errNoKey
	}
	matches := path.Select(c.doc)
	if !path.Legacy {
		c.W.Array(len(matches))
	} else if c.Cmd.Has(commands.Read) {
		matches = matches[:min(len(matches), 1)]
	}
	begin, replied := c.W.Len(), false
	for _, v := range matches {
		if kind != anyKind && v.Kind() != kind {
			if !path.Legacy {
				c.W.Null()
			}
			continue
		}
		if path.Legacy && !c.W.Overflow() {
			c.W.Truncate(begin)
		}
		if err := reply(v); err != nil {
			return err
		}
		replied = true
	}
	if replied || !path.Legacy {
		return nil
	}
	return c.noSuitableMatch(matches, kind)
}

func (c *call) noSuitableMatch(matches []document.Value, want document.Kind) error {
	switch {
	case len(matches) == 0:
		return errNoPath
	case c.Cmd.Has(commands.Read):
		return refusal(fmt.Sprintf("WRONGTYPE wrong type of path value - expected %s but found %s", want, matches[0].Kind()))
	}
	return errNoPath + refusal(" or holds no "+want)
}

// The reply methods return nil, so that a handler can end with them.

func (c *call) replyInt(n int) error {
	c.W.Int(int64(n))
	return nil
}

func (c *call) replyNull() error {
	c.W.Null()
	return nil
}

func (c *call) replyApplied(applied bool) error {
	if !applied {
		return c.replyNull()
	}
	c.W.OK()
	return nil
}
