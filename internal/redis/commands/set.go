package commands

import (
	"math"
	"slices"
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
func (c *Call) parseSetOptions(i int, set bool) (setOptions, error) {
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
			return o, c.Fail(SyntaxError)
		}
	}
	return o, nil
}

// expireAt returns the expiry that the options specify in Unix milliseconds, or 0 if there is none.
func (c *Call) expireAt(o setOptions) (int64, error) {
	switch o.expire {
	case "ex":
		return c.expireArg(o.expireIndex, 1000, true)
	case "px":
		return c.expireArg(o.expireIndex, 1, true)
	case "exat":
		return c.expireArg(o.expireIndex, 1000, false)
	case "pxat":
		return c.expireArg(o.expireIndex, 1, false)
	}
	return 0, nil
}

func cmdSet(c *Call) error {
	key, value := c.Args[1], c.Args[2]
	if len(c.Args) == 3 {
		c.W.OK()
		return c.Txn.Set(key, value, 0)
	}
	o, err := c.parseSetOptions(3, true)
	if err != nil {
		return err
	}
	at, err := c.expireAt(o)
	if err != nil {
		return err
	}
	if o.get {
		if _, _, err := c.replyString(key); err != nil {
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
	return c.put(key, value, at)
}

func cmdGetEX(c *Call) error {
	key := c.Args[1]
	o, err := c.parseSetOptions(2, false)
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
	at, err := c.expireAt(o)
	if err != nil {
		return err
	}
	c.W.Bulk(e.Value)
	if o.expire == "" && !(o.persist && e.ExpireAt != 0) {
		return nil
	}
	return c.setExpire(key, at)
}

// setExpire sets the expiry of an existing key. A time of 0 removes the expiry, and a time in the
// past deletes the key.
func (c *Call) setExpire(key []byte, at int64) error {
	if at != 0 && at <= c.NowMs {
		_, err := c.Txn.Delete(key)
		return err
	}
	_, err := c.Txn.SetExpire(key, at)
	return err
}

// parseExpireTime parses argument 2 of the EXPIRE family and returns it in Unix milliseconds.
// Negative times are allowed and delete the key.
func (c *Call) parseExpireTime() (int64, error) {
	when, err := c.IntArg(2)
	if err != nil {
		return 0, err
	}
	if c.Cmd.Name == "expire" || c.Cmd.Name == "expireat" {
		if when > math.MaxInt64/1000 || when < math.MinInt64/1000 {
			return 0, c.failExpire()
		}
		when *= 1000
	}
	if c.Cmd.Name == "expire" || c.Cmd.Name == "pexpire" {
		if when > math.MaxInt64-c.NowMs {
			return 0, c.failExpire()
		}
		when += c.NowMs
	}
	return when, nil
}

var setsOnly, setsAndGets = AccessOf("OW update"), AccessOf("RW access update")

// setAccess returns how SET accesses its key, which depends on the GET option.
func setAccess(args [][]byte) Access {
	if len(args) > 3 && slices.ContainsFunc(args[3:], func(a []byte) bool { return EqualFold(a, "get") }) {
		return setsAndGets
	}
	return setsOnly
}
