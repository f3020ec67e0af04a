package str

import (
	"math"
	"slices"

	"repld/internal/redis/commands"
)

// setOptions holds the options of SET and GETEX.
type setOptions struct {
	nx, xx, get, keepTTL, persist bool
	expire                        string // "ex", "px", "exat" or "pxat"; "" if none
	expireIndex                   int    // index of the expiry's argument
}

// parseSetOptions parses the options of SET (if set is true) or GETEX, starting at argument i.
// Conflicts are handled as in parseExtendedStringArgumentsOrReply of Redis. For example, an expiry
// may be repeated, and the last one wins.
func parseSetOptions(c *commands.Call, i int, set bool) (setOptions, error) {
	var o setOptions
	for ; i < len(c.Args); i++ {
		switch name := c.LowerArg(i); {
		case name == "nx" && set && !o.xx:
			o.nx = true
		case name == "xx" && set && !o.nx:
			o.xx = true
		case name == "get" && set:
			o.get = true
		case name == "keepttl" && set && o.expire == "":
			o.keepTTL = true
		case name == "persist" && !set && o.expire == "":
			o.persist = true
		case (name == "ex" || name == "px" || name == "exat" || name == "pxat") && !o.keepTTL && !o.persist &&
			(o.expire == "" || o.expire == name) && i+1 < len(c.Args):
			o.expire, o.expireIndex = name, i+1
			i++
		default:
			return o, c.Fail(commands.SyntaxError)
		}
	}
	return o, nil
}

// expireAt returns the expiry that the options specify in Unix milliseconds, or 0 if there is none.
func expireAt(c *commands.Call, o setOptions) (int64, error) {
	switch o.expire {
	case "ex":
		return expireArg(c, o.expireIndex, 1000, true)
	case "px":
		return expireArg(c, o.expireIndex, 1, true)
	case "exat":
		return expireArg(c, o.expireIndex, 1000, false)
	case "pxat":
		return expireArg(c, o.expireIndex, 1, false)
	}
	return 0, nil
}

func cmdSet(c *commands.Call) error {
	key, value := c.Args[1], c.Args[2]
	if len(c.Args) == 3 {
		c.W.OK()
		return c.Txn.Set(key, value, 0)
	}
	o, err := parseSetOptions(c, 3, true)
	if err != nil {
		return err
	}
	at, err := expireAt(c, o)
	if err != nil {
		return err
	}
	if o.get {
		if _, _, err := replyString(c, key); err != nil {
			return err
		}
	}
	if o.nx || o.xx || o.keepTTL {
		e, ok, err := c.View.Get(key)
		if err != nil {
			return err
		}
		if o.nx && ok || o.xx && !ok {
			if !o.get {
				c.W.Null()
			}
			return nil
		}
		if o.keepTTL {
			at = e.ExpireAt
		}
	}
	if !o.get {
		c.W.OK()
	}
	return put(c, key, value, at)
}

func cmdGetEX(c *commands.Call) error {
	key := c.Args[1]
	o, err := parseSetOptions(c, 2, false)
	if err != nil {
		return err
	}
	e, ok, err := c.GetString(key)
	if err != nil {
		return err
	}
	if !ok {
		c.W.Null()
		return nil
	}
	at, err := expireAt(c, o)
	if err != nil {
		return err
	}
	c.W.Bulk(e.Value)
	if o.expire == "" && !(o.persist && e.ExpireAt != 0) {
		return nil
	}
	return c.SetExpire(key, at)
}

var setsOnly, setsAndGets = commands.AccessOf("OW update"), commands.AccessOf("RW access update")

// keyAccessOfSet returns how SET accesses its key, which depends on the GET option.
func keyAccessOfSet(args [][]byte) commands.KeyAccess {
	if len(args) > 3 && slices.ContainsFunc(args[3:], func(a []byte) bool { return commands.EqualFold(a, "get") }) {
		return setsAndGets
	}
	return setsOnly
}

// put stores a string. If expireAt has passed, it deletes the key instead, so that no record
// contains a key that is never visible.
func put(c *commands.Call, key, value []byte, expireAt int64) error {
	if expireAt != 0 && expireAt <= c.NowMs {
		_, err := c.Txn.Delete(key)
		return err
	}
	return c.Txn.Set(key, value, expireAt)
}

// expireArg parses argument i as an expiry time and returns it in Unix milliseconds. unit is the
// argument's unit in milliseconds. If relative is set, the time counts from now.
func expireArg(c *commands.Call, i int, unit int64, relative bool) (int64, error) {
	v, err := c.IntArg(i)
	if err != nil {
		return 0, err
	}
	if v <= 0 || v > math.MaxInt64/unit {
		return 0, c.FailExpire()
	}
	v *= unit
	if relative {
		if v > math.MaxInt64-c.NowMs {
			return 0, c.FailExpire()
		}
		v += c.NowMs
	}
	return v, nil
}
