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

// maxReplayedFieldExpireAt is the latest field expiry that an RDB file of Redis can hold, in the
// year 10889. Valkey accepts later ones, which an import reduces to this.
const maxReplayedFieldExpireAt = 1<<48 - 1

const (
	errFieldCount        = "ERR Number of fields must be a positive integer"
	errInvalidFieldCount = "ERR invalid number of fields"
)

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
	switch {
	case c.Replay && v > (maxReplayedFieldExpireAt-from)/unit:
		return maxReplayedFieldExpireAt, nil
	case !c.Replay && v > (maxFieldExpireAt-from)/unit:
		return 0, c.FailExpire()
	}
	return max(from+v*unit, 1), nil // 0 would mean no expiry
}

// fieldArgs parses "FIELDS numfields field ..." starting at argument i and returns the fields.
func fieldArgs(c *commands.Call, i int) ([][]byte, error) {
	if !c.ArgIs(i, "fields") {
		return nil, c.Fail("ERR Mandatory argument FIELDS is missing or not at the right position")
	}
	if i+1 >= len(c.Args) {
		return nil, c.FailArity()
	}
	if n, ok := resp.ParseInt(c.Args[i+1]); !ok || n < 1 {
		return nil, c.Fail(errFieldCount)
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
	if at != 0 && c.HasPassed(at) {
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
	var o commands.ExpireOptions
	fields, err := fieldsAndOptions(c, 3, 1, "ERR Parameter `numFields` should be greater than 0", func(i int) (int, error) {
		given := commands.ExpireOptions{NX: c.ArgIs(i, "nx"), XX: c.ArgIs(i, "xx"), GT: c.ArgIs(i, "gt"), LT: c.ArgIs(i, "lt")}
		switch none := (commands.ExpireOptions{}); {
		case given == none:
			return 0, nil
		case o != none && o != given:
			return 0, c.Fail("ERR Multiple condition flags specified")
		}
		o = given
		return 1, nil
	})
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
		case c.HasPassed(when):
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
	fields, err := fieldArgs(c, 2)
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
	fields, err := fieldArgs(c, 2)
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
	fields, err := fieldArgs(c, 2)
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

// fieldExpiry is the expiry option of HGETEX and HSETEX.
type fieldExpiry struct {
	given bool
	at    int64 // 0 for PERSIST and KEEPTTL
}

// parse parses EX, PX, EXAT, PXAT or the keyword other at argument i. It returns the number of
// arguments used, which is 0 if there is no such option.
func (e *fieldExpiry) parse(c *commands.Call, i int, other string) (used int, err error) {
	name := c.LowerArg(i)
	unit, absolute := strings.CutSuffix(name, "at")
	if name != other && (unit != "ex" && unit != "px" || i+1 == len(c.Args)) {
		return 0, nil
	}
	if e.given {
		return 0, c.Fail("ERR Only one of EX, PX, EXAT, PXAT or " + strings.ToUpper(other) + " arguments can be specified")
	}
	e.given = true
	switch unit {
	case "ex":
		e.at, err = fieldExpireArg(c, i+1, 1000, !absolute)
	case "px":
		e.at, err = fieldExpireArg(c, i+1, 1, !absolute)
	default:
		return 1, nil
	}
	return 2, err
}

func cmdHGetEX(c *commands.Call) error {
	h, err := c.OpenHash(c.Args[1])
	if err != nil {
		return err
	}
	var expiry fieldExpiry
	fields, err := fieldsAndOptions(c, 2, 1, errInvalidFieldCount, func(i int) (int, error) { return expiry.parse(c, i, "persist") })
	if err != nil {
		return err
	}
	return replyPerField(c, h, fields, func(field, value []byte, _ int64, ok bool) error {
		if bulkOrNull(c, value, ok); !ok || !expiry.given {
			return nil
		}
		return expireField(c, h, field, expiry.at)
	})
}

// hsetexArgs holds the parsed arguments of HSETEX.
type hsetexArgs struct {
	nx, xx   bool // conditions on the key
	fnx, fxx bool // conditions on the fields
	keepTTL  bool
	expireAt int64    // 0 means no expiry
	pairs    [][]byte // field, value, field, value …
}

func parseHSetEX(c *commands.Call) (o hsetexArgs, err error) {
	var expiry fieldExpiry
	o.pairs, err = fieldsAndOptions(c, 2, 2, errInvalidFieldCount, func(i int) (int, error) {
		switch name := c.LowerArg(i); name {
		case "nx", "xx":
			if o.nx || o.xx {
				return 0, c.Fail(commands.SyntaxError)
			}
			o.nx, o.xx = name == "nx", name == "xx"
		case "fnx", "fxx":
			if o.fnx || o.fxx {
				return 0, c.Fail("ERR Only one of FXX or FNX arguments can be specified")
			}
			o.fnx, o.fxx = name == "fnx", name == "fxx"
		default:
			return expiry.parse(c, i, "keepttl")
		}
		return 1, nil
	})
	o.keepTTL, o.expireAt = expiry.given && expiry.at == 0, expiry.at
	return o, err
}

// fieldsAndOptions parses "FIELDS numfields ..." with options before or after it, starting at
// argument i. Each field takes width arguments. option parses one option and returns the number of
// arguments used, or 0 if it is unknown. badCount is the reply to an invalid numfields.
func fieldsAndOptions(c *commands.Call, i, width int, badCount string, option func(i int) (int, error)) (fields [][]byte, err error) {
	for used := 0; i < len(c.Args); i += used {
		if !c.ArgIs(i, "fields") {
			if used, err = option(i); err != nil {
				return nil, err
			}
			if used == 0 {
				return nil, c.Fail("ERR unknown argument: " + commands.TruncateArg(c.Args[i]))
			}
			continue
		}
		if fields != nil {
			return nil, c.Fail("ERR FIELDS keyword specified multiple times")
		}
		if i+1 == len(c.Args) {
			return nil, c.FailArity()
		}
		n, ok := resp.ParseInt(c.Args[i+1])
		if !ok || n < 1 {
			return nil, c.Fail(badCount)
		}
		if n > int64((len(c.Args)-i-2)/width) {
			return nil, c.Fail("ERR wrong number of arguments")
		}
		used = 2 + int(n)*width
		fields = c.Args[i+2 : i+used]
	}
	if fields == nil {
		return nil, c.Fail("ERR missing FIELDS argument")
	}
	return fields, nil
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
	if exists := h.Len() > 0; o.nx && exists || o.xx && !exists {
		c.W.Int(0)
		return nil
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
	if o.expireAt != 0 && c.HasPassed(o.expireAt) {
		_, err = h.Delete(field)
		return err
	}
	if o.keepTTL {
		if _, o.expireAt, _, err = h.GetWithExpiry(field); err != nil {
			return err
		}
	}
	_, err = h.SetWithExpiry(field, value, o.expireAt)
	return err
}
