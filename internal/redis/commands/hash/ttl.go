package hash

import (
	"strings"

	"repld/internal/collection"
	"repld/internal/redis/commands"
	"repld/internal/redis/resp"
)

// fieldExpiryCommands returns the commands for the expiry of hash fields.
func fieldExpiryCommands() []*commands.Command {
	set := func(name, doc string) *commands.Command {
		return &commands.Command{Name: name, Arity: -6, Flags: commands.Write | commands.Fast, Keys: commands.Key1, Specs: "RW update", Since: "7.4.0", Doc: doc, Do: cmdHExpire}
	}
	get := func(name, doc string) *commands.Command {
		return &commands.Command{Name: name, Arity: -5, Flags: commands.Read | commands.Fast, Keys: commands.Key1, Specs: "RO access", Since: "7.4.0", Doc: doc, Do: cmdHTTL}
	}
	return []*commands.Command{
		set("hexpire", "Sets the expiry of fields, seconds from now."),
		set("hpexpire", "Sets the expiry of fields, milliseconds from now."),
		set("hexpireat", "Sets the expiry of fields, unix seconds."),
		set("hpexpireat", "Sets the expiry of fields, unix milliseconds."),
		get("httl", "Returns the seconds until fields expire."),
		get("hpttl", "Returns the milliseconds until fields expire."),
		get("hexpiretime", "Returns the unix seconds at which fields expire."),
		get("hpexpiretime", "Returns the unix milliseconds at which fields expire."),
		{Name: "hpersist", Arity: -5, Flags: commands.Write | commands.Fast, Keys: commands.Key1, Specs: "RW update", Since: "7.4.0", Doc: "Removes the expiry of fields.", Do: cmdHPersist},
		{Name: "hgetex", Arity: -5, Flags: commands.Write | commands.Fast, Keys: commands.Key1, Specs: "RW access update", Since: "8.0.0", Doc: "Returns the values of fields and may set or remove their expiry.", Do: cmdHGetEX},
		{Name: "hsetex", Arity: -6, Flags: commands.Write | commands.DenyOOM | commands.Fast, Keys: commands.Key1, Specs: "RW update", Since: "8.0.0", Doc: "Sets fields of a hash with their expiry.", Do: cmdHSetEX},
		{Name: "hgetdel", Arity: -5, Flags: commands.Write | commands.Fast, Keys: commands.Key1, Specs: "RW access delete", Since: "8.0.0", Doc: "Returns the values of fields and deletes them.", Do: cmdHGetDel},
	}
}

// maxFieldExpireAt is the latest field expiry that Redis accepts, in Unix milliseconds.
const maxFieldExpireAt = 1<<46 - 1

const errFieldCount = "ERR Number of fields must be a positive integer"

// fieldExpireArg parses argument i as a field expiry and returns it in Unix milliseconds. unit is
// the argument's unit in milliseconds. If relative is set, the time counts from now.
func fieldExpireArg(c *commands.Call, i int, unit int64, relative bool) (int64, error) {
	v, err := c.IntArg(i)
	if err != nil {
		return 0, err
	}
	if v < 0 {
		return 0, c.Fail("ERR invalid expire time, must be >= 0")
	}
	from := int64(0)
	if relative {
		from = c.NowMs
	}
	if v > (maxFieldExpireAt-from)/unit {
		return 0, c.FailExpire()
	}
	return max(from+v*unit, 1), nil // 0 would mean no expiry
}

// fieldArgs parses "FIELDS numfields field ..." starting at argument i and returns the fields.
func fieldArgs(c *commands.Call, i int, noCount string) ([][]byte, error) {
	if !c.ArgIs(i, "fields") {
		return nil, c.Fail("ERR Mandatory argument FIELDS is missing or not at the right position")
	}
	if i+1 >= len(c.Args) {
		return nil, c.FailArity()
	}
	if n, ok := resp.ParseInt(c.Args[i+1]); !ok || n < 1 {
		return nil, c.Fail(noCount)
	} else if n != int64(len(c.Args)-i-2) {
		return nil, c.Fail("ERR The `numfields` parameter must match the number of arguments")
	}
	return c.Args[i+2:], nil
}

// replyPerField writes an array reply by calling fn for each of fields, including missing ones. It
// then saves the hash if it changed.
func replyPerField(c *commands.Call, h *collection.Hash, fields [][]byte, fn func(field, value []byte, expireAt int64, ok bool) error) error {
	c.W.Array(len(fields))
	for _, f := range fields {
		value, expireAt, ok, err := h.GetWithExpiry(f)
		if err == nil {
			err = fn(f, value, expireAt, ok)
		}
		if err != nil {
			return err
		}
	}
	return h.Save()
}

// expireField sets the expiry of a field. A time of 0 removes the expiry, and a time in the past
// deletes the field.
func expireField(c *commands.Call, h *collection.Hash, field []byte, at int64) error {
	if at != 0 && at <= c.NowMs {
		_, err := h.Delete(field)
		return err
	}
	return h.SetExpire(field, at)
}

// cmdHExpire implements HEXPIRE, HPEXPIRE, HEXPIREAT and HPEXPIREAT.
func cmdHExpire(c *commands.Call) error {
	h, err := c.OpenHash(c.Args[1])
	if err != nil {
		return err
	}
	name, absolute := strings.CutSuffix(c.Cmd.Name, "at")
	unit := int64(1000)
	if name == "hpexpire" {
		unit = 1
	}
	when, err := fieldExpireArg(c, 2, unit, !absolute)
	if err != nil {
		return err
	}
	o := commands.ExpireOptions{NX: c.ArgIs(3, "nx"), XX: c.ArgIs(3, "xx"), GT: c.ArgIs(3, "gt"), LT: c.ArgIs(3, "lt")}
	at := 3
	if o != (commands.ExpireOptions{}) {
		at++
	}
	fields, err := fieldArgs(c, at, "ERR Parameter `numFields` should be greater than 0")
	if err != nil {
		return err
	}
	return replyPerField(c, h, fields, func(field, _ []byte, expireAt int64, ok bool) error {
		switch {
		case !ok:
			c.W.Int(-2)
			return nil
		case !o.Allow(expireAt, when):
			c.W.Int(0)
			return nil
		case when <= c.NowMs:
			c.W.Int(2)
		default:
			c.W.Int(1)
		}
		return expireField(c, h, field, when)
	})
}

// cmdHTTL implements HTTL, HPTTL, HEXPIRETIME and HPEXPIRETIME. It replies -2 for a missing field
// and -1 for a field without expiry. Seconds are rounded up.
func cmdHTTL(c *commands.Call) error {
	h, err := c.OpenHash(c.Args[1])
	if err != nil {
		return err
	}
	fields, err := fieldArgs(c, 2, errFieldCount)
	if err != nil {
		return err
	}
	c.CountHitOrMiss(h.Len() > 0)
	now := c.View.Now().UnixMilli()
	return replyPerField(c, h, fields, func(_, _ []byte, expireAt int64, ok bool) error {
		switch {
		case !ok:
			c.W.Int(-2)
		case expireAt == 0:
			c.W.Int(-1)
		case c.Cmd.Name == "httl":
			c.W.Int((max(expireAt-now, 1) + 999) / 1000)
		case c.Cmd.Name == "hpttl":
			c.W.Int(max(expireAt-now, 1))
		case c.Cmd.Name == "hexpiretime":
			c.W.Int((expireAt + 999) / 1000)
		default:
			c.W.Int(expireAt)
		}
		return nil
	})
}

func cmdHPersist(c *commands.Call) error {
	h, err := c.OpenHash(c.Args[1])
	if err != nil {
		return err
	}
	fields, err := fieldArgs(c, 2, errFieldCount)
	if err != nil {
		return err
	}
	return replyPerField(c, h, fields, func(field, _ []byte, expireAt int64, ok bool) error {
		switch {
		case !ok:
			c.W.Int(-2)
		case expireAt == 0:
			c.W.Int(-1)
		default:
			c.W.Int(1)
			return h.SetExpire(field, 0)
		}
		return nil
	})
}

func cmdHGetDel(c *commands.Call) error {
	h, err := c.OpenHash(c.Args[1])
	if err != nil {
		return err
	}
	fields, err := fieldArgs(c, 2, errFieldCount)
	if err != nil {
		return err
	}
	return replyPerField(c, h, fields, func(field, value []byte, _ int64, ok bool) error {
		if bulkOrNull(c, value, ok); !ok {
			return nil
		}
		_, err := h.Delete(field)
		return err
	})
}

// expiryOption parses an EX, PX, EXAT or PXAT option at argument i. ok is false if there is none.
func expiryOption(c *commands.Call, i int) (at int64, ok bool, err error) {
	if i+1 >= len(c.Args) {
		return 0, false, nil
	}
	switch c.LowerArg(i) {
	case "ex":
		at, err = fieldExpireArg(c, i+1, 1000, true)
	case "px":
		at, err = fieldExpireArg(c, i+1, 1, true)
	case "exat":
		at, err = fieldExpireArg(c, i+1, 1000, false)
	case "pxat":
		at, err = fieldExpireArg(c, i+1, 1, false)
	default:
		return 0, false, nil
	}
	return at, true, err
}

func cmdHGetEX(c *commands.Call) error {
	h, err := c.OpenHash(c.Args[1])
	if err != nil {
		return err
	}
	at, change, err := expiryOption(c, 2)
	if err != nil {
		return err
	}
	from := 2
	if change {
		from = 4
	} else if c.ArgIs(2, "persist") {
		change, from = true, 3
	}
	fields, err := fieldArgs(c, from, errFieldCount)
	if err != nil {
		return err
	}
	return replyPerField(c, h, fields, func(field, value []byte, _ int64, ok bool) error {
		if bulkOrNull(c, value, ok); !ok || !change {
			return nil
		}
		return expireField(c, h, field, at)
	})
}

// hsetexArgs holds the parsed arguments of HSETEX.
type hsetexArgs struct {
	fnx, fxx, keepTTL bool
	expireAt          int64    // 0 means no expiry
	pairs             [][]byte // field, value, field, value …
}

func parseHSetEX(c *commands.Call) (o hsetexArgs, err error) {
	for i := 2; i < len(c.Args); i++ {
		at, expires, err := expiryOption(c, i)
		if err != nil {
			return o, err
		}
		switch name := c.LowerArg(i); {
		case name == "fields":
			o.pairs, err = pairArgs(c, i)
			return o, err
		case name == "fnx" || name == "fxx":
			if o.fnx || o.fxx {
				return o, c.Fail("ERR Only one of FXX or FNX arguments can be specified")
			}
			o.fnx, o.fxx = name == "fnx", name == "fxx"
		case name == "keepttl" || expires:
			if o.keepTTL || o.expireAt != 0 {
				return o, c.Fail("ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified")
			}
			if o.keepTTL, o.expireAt = !expires, at; expires {
				i++
			}
		default:
			return o, c.Fail("ERR unknown argument: " + commands.TruncateArg(c.Args[i]))
		}
	}
	return o, c.Fail("ERR missing FIELDS argument")
}

// pairArgs parses "FIELDS numfields field value ..." starting at argument i and returns the fields
// and values.
func pairArgs(c *commands.Call, i int) ([][]byte, error) {
	if i+1 >= len(c.Args) {
		return nil, c.FailArity()
	}
	n, ok := resp.ParseInt(c.Args[i+1])
	if !ok || n < 1 {
		return nil, c.Fail("ERR invalid number of fields")
	}
	pairs := c.Args[i+2:]
	if len(pairs)%2 != 0 || n != int64(len(pairs)/2) {
		return nil, c.FailArity()
	}
	return pairs, nil
}

func cmdHSetEX(c *commands.Call) error {
	h, err := c.OpenHash(c.Args[1])
	if err != nil {
		return err
	}
	o, err := parseHSetEX(c)
	if err != nil {
		return err
	}
	for i := 0; i < len(o.pairs) && (o.fnx || o.fxx); i += 2 {
		_, ok, err := h.Get(o.pairs[i])
		if err != nil {
			return err
		}
		if ok == o.fnx {
			c.W.Int(0)
			return nil
		}
	}
	c.W.Int(1)
	for i := 0; i < len(o.pairs); i += 2 {
		if err := setField(c, h, o.pairs[i], o.pairs[i+1], o); err != nil {
			return err
		}
	}
	return h.Save()
}

func setField(c *commands.Call, h *collection.Hash, field, value []byte, o hsetexArgs) (err error) {
	if o.expireAt != 0 && o.expireAt <= c.NowMs {
		_, err = h.Delete(field)
		return err
	}
	if o.keepTTL {
		if _, o.expireAt, _, err = h.GetWithExpiry(field); err != nil {
			return err
		}
	}
	_, err = h.SetWithExpiry(field, value, o.expireAt)
	return c.MapWriteError(err)
}
