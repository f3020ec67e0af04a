package json

import (
	"strings"

	"repld/internal/redis/commands"
	"repld/internal/redis/json/document"
	"repld/internal/redis/json/jsonpath"
)

const (
	errNotAtRoot refusal = "ERR new objects must be created at the root"
	errNotPlain  refusal = "ERR wrong static path: only a path of single names and indexes can add a member"
	errNoElement refusal = "ERR array index out of range"
	errOverlap   refusal = "ERR the matches of the path repeat or contain each other: merge into one level at a time"
)

// setRequest holds the value and the options of JSON.SET.
type setRequest struct {
	value  document.Literal
	nx, xx bool
	err    error
}

var precisions = map[string]document.Precision{
	"fp16": document.Float16, "bf16": document.BFloat16, "fp32": document.Float32, "fp64": document.Float64,
}

func parseSet(args [][]byte) any {
	var (
		r         setRequest
		precision document.Precision
		round     bool
	)
	for i := 4; i < len(args); i++ {
		switch {
		case commands.EqualFold(args[i], "nx") && !r.xx:
			r.nx = true
		case commands.EqualFold(args[i], "xx") && !r.nx:
			r.xx = true
		case commands.EqualFold(args[i], "format"):
			return setRequest{err: errFormat}
		case commands.EqualFold(args[i], "fpha") && i+1 < len(args):
			i++
			if precision, round = precisions[strings.ToLower(commands.TruncateArg(args[i]))]; !round {
				return setRequest{err: refusal("ERR invalid FPHA type: use FP16, BF16, FP32 or FP64")}
			}
		default:
			return setRequest{err: errSyntax}
		}
	}
	value, err := document.Parse(args[3])
	if err == nil && round {
		value, err = precision.RoundArrays(value)
	}
	r.value, r.err = value, invalid(err)
	return r
}

func (r setRequest) allows(exists bool) bool { return (exists && !r.nx) || (!exists && !r.xx) }

// plan plans the edits for a path other than the root, and reports whether there are any.
func (r setRequest) plan(d *document.Document, path *jsonpath.Path) (bool, error) {
	if d == nil {
		if r.xx {
			return false, nil
		}
		return false, errNotAtRoot
	}
	matches := path.Select(d)
	switch {
	case !r.allows(len(matches) > 0):
		return false, nil
	case len(matches) == 0:
		return addMember(d, path, r.value)
	}
	for _, v := range document.Outermost(matches) {
		v.Set(r.value)
	}
	return true, nil
}

// addMember creates the last name of a path without a match, if its parent is an object.
func addMember(d *document.Document, path *jsonpath.Path, value document.Literal) (bool, error) {
	if !path.IsPlain() {
		return false, errNotPlain
	}
	parent, name, ok := path.CutName()
	if !ok {
		return false, errNoElement
	}
	found := parent.Select(d)
	if len(found) == 0 || found[0].Kind() != document.Object {
		return false, nil
	}
	found[0].AddMember(name, value)
	return true, nil
}

// setRoot replaces or creates a whole document, without reading the old one.
func (c *call) setRoot(key []byte, r setRequest) (bool, error) {
	stored, err := c.LookupModuleValue(key, ID)
	if err != nil || !r.allows(stored.Exists) {
		return false, err
	}
	return true, stored.Put(r.value.Text)
}

func cmdSet(c *call) error {
	prepared, err := c.prepared()
	if err != nil {
		return err
	}
	r := prepared.(setRequest)
	if r.err != nil {
		return r.err
	}
	path, err := c.pathArg(2)
	if err != nil {
		return err
	}
	var applied bool
	if path.IsRoot() {
		applied, err = c.setRoot(c.Args[1], r)
	} else if err = c.open(c.Args[1]); err == nil {
		applied, err = r.plan(c.doc, path)
	}
	if err != nil {
		return err
	}
	return c.replyApplied(applied)
}

func cmdMerge(c *call) error {
	values, err := c.preparedValues()
	if err != nil {
		return err
	}
	path, err := c.openPath(4)
	if err != nil {
		return err
	}
	applied, err := c.merge(path, values[0])
	if err != nil {
		return err
	}
	return c.replyApplied(applied)
}

// merge stores the patch as it is where there is nothing to merge it into, as Redis does.
func (c *call) merge(path *jsonpath.Path, patch document.Literal) (bool, error) {
	switch {
	case c.doc == nil && path.IsRoot():
		return true, c.stored.Put(patch.Text)
	case c.doc == nil:
		return false, errNotAtRoot
	}
	matches := path.Select(c.doc)
	if len(matches) == 0 {
		return addMember(c.doc, path, patch)
	}
	outermost := document.Outermost(matches)
	if len(outermost) < len(matches) && patch.Text[0] == '{' { // others replace the inner matches
		return false, errOverlap
	}
	p := document.NewPatch(patch, &c.budget)
	for _, v := range outermost {
		v.Merge(p)
	}
	return true, nil
}
