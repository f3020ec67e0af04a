package str

import (
	"math"

	"repld/internal/redis/commands"
)

// setOptions holds the options of SET, MSETEX and GETEX.
type setOptions struct {
	nx, xx, get, keepTTL, persist bool
	expire                        string // "ex", "px", "exat" or "pxat"; "" if none
	expireIndex                   int    // index of the expiry's argument
	condition                     condition
}

func isExpiry(name string) bool {
	return name == "ex" || name == "px" || name == "exat" || name == "pxat"
}

// parseSetOptions parses the options of SET, MSETEX or GETEX, starting at argument i.
// Conflicts are handled as in parseExtendedStringArgumentsOrReply of Redis. For example, an expiry
// may be repeated, and the last one wins.
func parseSetOptions(c *commands.Call, i int) (setOptions, error) {
	var o setOptions
	set, single := c.Cmd.Name != "getex", c.Cmd.Name == "set"
	for ; i < len(c.Args); i++ {
		switch name := c.LowerArg(i); {
		case name == "nx" && set && !o.xx && o.condition.name == "":
			o.nx = true
		case name == "xx" && set && !o.nx && o.condition.name == "":
			o.xx = true
		case isCondition(name) && single && !o.nx && !o.xx &&
			(o.condition.name == "" || o.condition.name == name) && i+1 < len(c.Args):
			i++
			o.condition = condition{name, c.Args[i]}
		case name == "get" && single:
			o.get = true
		case name == "keepttl" && set && o.expire == "":
			o.keepTTL = true
		case name == "persist" && !set && o.expire == "":
			o.persist = true
		case isExpiry(name) && !o.keepTTL && !o.persist &&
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
	o, err := parseSetOptions(c, 3)
	if err != nil {
		return err
	}
	at, err := expireAt(c, o)
	if err != nil {
		return err
	}
	allowed, err := o.allow(c, key)
	switch {
	case err != nil:
	case o.get:
		_, _, err = replyString(c, key)
	case allowed:
		c.W.OK()
	default:
		c.W.Null()
	}
	if err != nil || !allowed {
		return err
	}
	return o.put(c, key, value, at)
}

// allow reports whether NX, XX and the condition permit writing key.
func (o *setOptions) allow(c *commands.Call, key []byte) (bool, error) {
	switch {
	case o.condition.name != "":
		return o.condition.holds(c, key)
	case o.nx || o.xx:
		exists, err := useIfExists(c, key)
		return exists == o.xx, err
	}
	return true, nil
}

// useIfExists reports whether key exists. As in Redis, that is a use, so that an LRU policy keeps a
// lock for which clients compete.
func useIfExists(c *commands.Call, key []byte) (bool, error) {
	exists, err := c.View.Exists(key)
	if exists {
		c.Txn.MarkUsed(key)
	}
	return exists, err
}

// put stores a string with the given expiry, or with its present one if KEEPTTL was given.
func (o *setOptions) put(c *commands.Call, key, value []byte, expireAt int64) error {
	if o.keepTTL {
		e, _, err := c.View.Lookup(key)
		if err != nil {
			return err
		}
		expireAt = e.ExpireAt
	}
	if o.nx || o.condition.name != "" {
		c.Txn.MarkComputed()
	}
	return put(c, key, value, expireAt)
}

func cmdGetEX(c *commands.Call) error {
	key := c.Args[1]
	o, err := parseSetOptions(c, 2)
	if err != nil {
		return err
	}
	s, ok, err := c.OpenString(key)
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
	if err := c.ReplyRange(s, 0, s.Len()); err != nil {
		return err
	}
	if o.expire == "" && !(o.persist && s.ExpireAt != 0) {
		return nil
	}
	return c.SetExpire(key, at)
}

var (
	setsOnly        = commands.AccessOf("OW update")
	comparesAndSets = commands.AccessOf("RW update")
	setsAndGets     = commands.AccessOf("RW access update")
)

// keyAccessOfSet returns how SET accesses its key, which depends on its options.
func keyAccessOfSet(args [][]byte) commands.KeyAccess {
	access := setsOnly
	for i := 3; i < len(args); i++ {
		switch option := args[i]; {
		case commands.EqualFold(option, "get"):
			return setsAndGets
		case len(option) > 2 && commands.EqualFold(option[:2], "if"):
			access = comparesAndSets
		}
	}
	return access
}

// put stores a string. If expireAt has passed, it deletes the key instead, so that no record
// contains a key that is never visible.
func put(c *commands.Call, key, value []byte, expireAt int64) error {
	if expireAt != 0 && c.HasPassed(expireAt) {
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
