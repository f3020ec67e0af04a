package json

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"repld/internal/redis/commands"
	"repld/internal/redis/json/document"
	"repld/internal/redis/json/jsonpath"
	"repld/internal/redis/rdb"
	"repld/internal/redis/resp"
)

// A live import and an AOF hold commands, not their results. An import stops at a command that the
// JSON module of its source may execute differently.

// dialect is the version of Redis that has written the commands.
type dialect int

const (
	valkeyOrUnknown dialect = 0
	redis82         dialect = 0x080200 // deletes a key whose document JSON.DEL leaves empty
)

func dialectOf(source rdb.Producer) dialect {
	if source.ValkeyVersion != "" {
		return valkeyOrUnknown
	}
	return dialect(resp.VersionNumber(source.RedisVersion))
}

// difference is the error for a part of a command at which an import stops.
type difference string

func (d difference) Error() string {
	return fmt.Sprintf("the source may have another result for %s: import a snapshot from after this write", string(d))
}

// replay implements [commands.Module.Replay].
func replay(c *commands.Call, source rdb.Producer) error {
	d := dialectOf(source)
	for _, step := range []func(*commands.Call) error{d.checkArguments, handler(d.checkPaths).do, c.Cmd.Do, d.checkReply} {
		if err := step(c); err != nil {
			return err
		}
	}
	return nil
}

func (d dialect) checkArguments(c *commands.Call) error {
	isFPHA := func(option []byte) bool { return commands.EqualFold(option, "fpha") }
	isNegative := func(index []byte) bool { return bytes.HasPrefix(index, []byte("-")) }
	switch name := c.Cmd.Name; {
	case name == "json.set" && slices.ContainsFunc(c.Args[4:], isFPHA):
		return difference("later edits of an array with FPHA") // Redis rounds those too
	case d != valkeyOrUnknown:
	case hasLongNumber(c):
		return errLongNumber
	case name == "json.arrtrim" && slices.ContainsFunc(c.Args[3:], isNegative):
		return difference("a negative index")
	case name == "json.merge" && bytes.Count(c.Args[3], []byte("{")) > 1 && bytes.Contains(c.Args[3], []byte("null")):
		return difference("a nested patch with null")
	}
	return nil
}

func hasLongNumber(c *commands.Call) bool {
	for i := 3; i < len(c.Args); i += max(1, c.Cmd.Keys.Step) {
		if _, err := decodeText(c.Args[i]); errors.Is(err, errLongNumber) {
			return true
		}
	}
	return false
}

// checkPaths tries the paths of a write on the documents before it, and saves no edit.
func (d dialect) checkPaths(c *call) error {
	defer func() { c.doc = nil }()
	if c.Cmd.Name == "json.strappend" && len(c.Args) == 3 { // it has no path
		return nil
	}
	var err error
	c.Cmd.EachKey(c.Args, func(key int, _ commands.KeyAccess) bool {
		if err == nil {
			err = d.checkPath(c, key)
		}
		return true
	})
	return err
}

func (d dialect) checkPath(c *call, key int) error {
	path, err := c.pathArg(key + 1)
	switch {
	case err != nil, path.IsRoot() && c.Cmd.Name != "json.clear":
		return err
	case d == valkeyOrUnknown && !path.IsPlain():
		return difference("a path that can have several matches")
	case path.HasFilter(): // their rules differ even between patch releases
		return difference("a path with a filter")
	}
	if err := c.open(c.Args[key]); err != nil || c.doc == nil {
		return err
	}
	if path.IndexesBeforeStart(c.doc) { // Redis takes the first element
		return difference("an index before the start of an array")
	}
	return d.checkMatches(c.Cmd.Event, c.doc, path)
}

// checkMatches goes by the command's event, which is the same for JSON.DEL and JSON.FORGET.
func (d dialect) checkMatches(event string, doc *document.Document, path *jsonpath.Path) error {
	matches := path.Select(doc)
	valkeyClears := func(v document.Value) bool { return v.Kind() == document.String || v.Kind() == document.Boolean }
	switch event {
	case "json.set", "json.mset":
	case "json.del":
		if doc.Remove(matches...); d < redis82 && doc.Emptied() {
			return difference("a deletion that empties the document")
		}
	case "json.clear":
		if d == valkeyOrUnknown && slices.ContainsFunc(matches, valkeyClears) {
			return difference("a string or a boolean")
		}
	default: // Redis edits one match after the other, and repld all at once
		if len(document.Outermost(matches)) < len(matches) {
			return difference("a path whose matches overlap")
		}
	}
	return nil
}

var wholeFloat = regexp.MustCompile(`\.0\b|\de\d`)

func (d dialect) checkReply(c *commands.Call) error {
	switch c.Cmd.Name {
	case "json.set", "json.mset", "json.merge": // a source passes them on only if they apply
		if string(c.W.Bytes()) != "+OK\r\n" {
			return difference("a path at which nothing can be set")
		}
	case "json.numincrby", "json.nummultby":
		if d == valkeyOrUnknown && wholeFloat.Match(c.W.Bytes()) { // Valkey makes it an integer
			return difference("a float without a fraction")
		}
	}
	return nil
}
