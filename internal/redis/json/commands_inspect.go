package json

import (
	"errors"

	"repld/internal/redis/commands"
	"repld/internal/redis/json/document"
	"repld/internal/redis/resp"
)

// inspect serves a read with an optional path. With a legacy path, a missing key gives nil.
func (c *call) inspect(kind document.Kind, reply func(document.Value) error) error {
	path, err := c.openPath(3)
	if err != nil {
		return err
	}
	if c.doc == nil && (path.Legacy || kind == anyKind) {
		return c.replyNull()
	}
	return c.eachMatch(path, kind, reply)
}

func (c *call) nullIfNoPath(err error) error {
	if errors.Is(err, errNoPath) {
		return c.replyNull()
	}
	return err
}

func (c *call) replyLen(v document.Value) error { return c.replyInt(v.Len()) }

func cmdArrLen(c *call) error { return c.inspect(document.Array, c.replyLen) }

func cmdObjLen(c *call) error { return c.nullIfNoPath(c.inspect(document.Object, c.replyLen)) }

func cmdStrLen(c *call) error {
	return c.inspect(document.String, func(v document.Value) error { return c.replyInt(len(v.Unquote())) })
}

func cmdObjKeys(c *call) error {
	return c.nullIfNoPath(c.inspect(document.Object, func(v document.Value) error {
		c.W.Array(v.Len())
		for _, member := range v.Children() {
			c.W.Bulk(member.Name().Unquote())
		}
		return nil
	}))
}

func cmdType(c *call) error {
	begin := c.W.Len()
	err := c.nullIfNoPath(c.inspect(anyKind, func(v document.Value) error {
		c.W.BulkString(string(v.Kind()))
		return nil
	}))
	if err == nil && c.W.Proto() == 3 {
		c.W.InsertArray(begin, 1)
	}
	return err
}

func cmdRESP(c *call) error {
	return c.inspect(anyKind, func(v document.Value) error {
		c.writeValue(v)
		return nil
	})
}

// writeValue writes v in the types of RESP.
func (c *call) writeValue(v document.Value) {
	switch v.Kind() {
	case document.Null:
		c.W.Null()
	case document.Boolean:
		c.W.Simple(string(v.Text()))
	case document.Integer, document.Float:
		if n, ok := resp.ParseInt(v.Text()); ok {
			c.W.Int(n)
		} else {
			c.W.Double(v.Float64(), resp.Redis72)
		}
	case document.String:
		c.W.Bulk(v.Unquote())
	case document.Array:
		c.W.Array(1 + v.Len())
		c.W.Simple("[")
		for _, element := range v.Children() {
			c.writeValue(element)
		}
	case document.Object:
		c.W.Array(1 + 2*v.Len())
		c.W.Simple("{")
		for _, member := range v.Children() {
			c.writeValue(member.Name())
			c.writeValue(member)
		}
	}
}

func cmdDebugMemory(c *call) error {
	path, err := c.openPath(4)
	switch {
	case err != nil:
		return err
	case c.doc != nil:
		return c.eachMatch(path, anyKind, func(v document.Value) error { return c.replyInt(len(v.Text())) })
	case path.Legacy:
		return c.replyInt(0)
	}
	c.W.Array(0)
	return nil
}

func cmdDebugHelp(c *commands.Call) error {
	c.W.Array(2)
	c.W.BulkString("MEMORY <key> [path] - Return the stored bytes of the values at the path.")
	c.W.BulkString("HELP - List the subcommands.")
	return nil
}
