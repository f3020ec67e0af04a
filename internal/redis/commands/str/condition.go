package str

import (
	"bytes"
	"fmt"

	"github.com/zeebo/xxh3"

	"repld/internal/kv"
	"repld/internal/redis/commands"
)

// condition is an IFEQ, IFNE, IFDEQ or IFDNE option. The zero value means that none was given.
type condition struct {
	name    string // in lower case
	operand []byte // a value or a digest
}

func isCondition(name string) bool {
	return name == "ifeq" || name == "ifne" || name == "ifdeq" || name == "ifdne"
}

// holds evaluates the condition for the string at key. A missing key differs from every value.
func (cond condition) holds(c *commands.Call, key []byte) (bool, error) {
	wantEqual := cond.name == "ifeq" || cond.name == "ifdeq"
	e, ok, err := c.GetString(key)
	switch {
	case err != nil:
		return false, err
	case !ok:
		return !wantEqual, nil
	case cond.name == "ifeq" || cond.name == "ifne":
		return bytes.Equal(e.Value, cond.operand) == wantEqual, nil
	case len(cond.operand) != digestLen:
		return false, c.Fail("ERR must be exactly 16 hexadecimal characters")
	}
	return commands.EqualFold(cond.operand, digest(e.Value)) == wantEqual, nil
}

const digestLen = 16

// digest returns the 64-bit XXH3 hash of value in hexadecimal.
func digest(value []byte) string { return fmt.Sprintf("%0*x", digestLen, xxh3.Hash(value)) }

func cmdDigest(c *commands.Call) error {
	e, ok, err := c.GetString(c.Args[1])
	if err != nil {
		return err
	}
	if c.CountHitOrMiss(ok); ok {
		c.W.BulkString(digest(e.Value))
	} else {
		c.W.Null()
	}
	return nil
}

func cmdDelIfEq(c *commands.Call) error { return deleteIf(c, condition{"ifeq", c.Args[2]}) }

func cmdDelEX(c *commands.Call) error {
	if len(c.Args) == 2 {
		return deleteKey(c)
	}
	if len(c.Args) != 4 {
		return c.FailArity()
	}
	switch e, ok, err := c.View.Get(c.Args[1]); {
	case err != nil:
		return err
	case !ok:
		c.W.Int(0)
		return nil
	case e.Type != kv.TypeString:
		return c.Fail("ERR Key should be of string type if conditions are specified")
	case !isCondition(c.LowerArg(2)):
		return c.Fail("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")
	}
	return deleteIf(c, condition{c.LowerArg(2), c.Args[3]})
}

func deleteIf(c *commands.Call, cond condition) error {
	ok, err := cond.holds(c, c.Args[1])
	if err != nil {
		return err
	}
	if !ok {
		c.W.Int(0)
		return nil
	}
	return deleteKey(c)
}

func deleteKey(c *commands.Call) error {
	existed, err := c.Txn.Delete(c.Args[1])
	if existed {
		c.W.Int(1)
	} else {
		c.W.Int(0)
	}
	return err
}

var deletesOnly, comparesAndDeletes = commands.AccessOf("RM delete"), commands.AccessOf("RW delete")

func keyAccessOfDelEX(args [][]byte) commands.KeyAccess {
	if len(args) > 2 {
		return comparesAndDeletes
	}
	return deletesOnly
}
