package str

import (
	"math"
	"math/big"
	"strconv"

	"repld/internal/redis/commands"
	"repld/internal/redis/resp"
)

// increxArgs holds the options of INCREX.
type increxArgs struct {
	setOptions           // the expiry and PERSIST
	by, lower, upper int // argument indexes; 0 if the option is absent
	float            bool
	saturate         bool // a result beyond a bound becomes that bound
	enx              bool // an existing expiry is kept
}

func parseIncrEX(c *commands.Call) (o increxArgs, err error) {
	for i := 2; i < len(c.Args); i++ {
		switch name, more := c.LowerArg(i), i+1 < len(c.Args); {
		case (name == "byint" || name == "byfloat") && more && o.by == 0:
			i++
			o.by, o.float = i, name == "byfloat"
		case name == "lbound" && more && o.lower == 0:
			i++
			o.lower = i
		case name == "ubound" && more && o.upper == 0:
			i++
			o.upper = i
		case isExpiry(name) && more && o.expire == "" && !o.persist:
			i++
			o.expire, o.expireIndex = name, i
		case name == "persist" && o.expire == "" && !o.persist && !o.enx:
			o.persist = true
		case name == "enx" && !o.enx && !o.persist:
			o.enx = true
		case name == "saturate" && !o.saturate:
			o.saturate = true
		default:
			return o, c.Fail(commands.SyntaxError)
		}
	}
	if o.enx && o.expire == "" {
		return o, c.Fail("ERR ENX flag requires an expiration")
	}
	return o, nil
}

// increment adds to the number in text and replies with the result and the amount added. It
// returns the text to store, or nil if a bound rejects the result.
type increment func(text []byte) ([]byte, error)

func cmdIncrEX(c *commands.Call) error {
	o, err := parseIncrEX(c)
	if err != nil {
		return err
	}
	newIncrement := intIncrement
	if o.float {
		newIncrement = floatIncrement
	}
	add, err := newIncrement(c, o)
	if err != nil {
		return err
	}
	at, err := expireAt(c, o.setOptions)
	if err != nil {
		return err
	}
	e, ok, err := c.GetString(c.Args[1])
	if err != nil {
		return err
	}
	if !ok {
		e.Value = []byte("0")
	}
	text, err := add(e.Value)
	if err != nil || text == nil {
		return err
	}
	noteIncrement(c, text)
	if o.expire == "" && !o.persist || o.enx && e.ExpireAt != 0 {
		return c.Txn.Set(c.Args[1], text, e.ExpireAt)
	}
	return put(c, c.Args[1], text, at)
}

// operands holds the numbers that INCREX takes.
type operands[T any] struct{ by, lower, upper T }

// parse replaces the defaults in n with the numbers given. problem ends the error reply.
func (n *operands[T]) parse(c *commands.Call, o increxArgs, parse func([]byte) (T, bool), problem string) error {
	for _, arg := range []struct {
		name  string
		index int
		to    *T
	}{{"Increment", o.by, &n.by}, {"LBOUND", o.lower, &n.lower}, {"UBOUND", o.upper, &n.upper}} {
		if arg.index == 0 {
			continue
		}
		v, ok := parse(c.Args[arg.index])
		if !ok {
			return c.Fail("ERR " + arg.name + " " + problem)
		}
		*arg.to = v
	}
	return nil
}

const errBoundsCross = "ERR LBOUND can't be greater than UBOUND"

func intIncrement(c *commands.Call, o increxArgs) (increment, error) {
	n := operands[int64]{1, math.MinInt64, math.MaxInt64}
	if err := n.parse(c, o, resp.ParseInt, "is not an integer or out of range"); err != nil {
		return nil, err
	}
	if n.lower > n.upper {
		return nil, c.Fail(errBoundsCross)
	}
	reply := func(value, added int64) {
		c.W.Array(2)
		c.W.Int(value)
		c.W.Int(added)
	}
	return func(text []byte) ([]byte, error) {
		old, ok := resp.ParseInt(text)
		if !ok {
			return nil, c.Fail(commands.NotInt)
		}
		sum := new(big.Int).Add(big.NewInt(old), big.NewInt(n.by))
		result, clamped := clamp(sum, big.NewInt(n.lower), big.NewInt(n.upper))
		if clamped && !o.saturate {
			reply(old, 0)
			return nil, nil
		}
		added := new(big.Int).Sub(result, big.NewInt(old))
		if !added.IsInt64() {
			return nil, c.Fail("ERR applied increment would overflow")
		}
		reply(result.Int64(), added.Int64())
		return strconv.AppendInt(nil, result.Int64(), 10), nil
	}, nil
}

func floatIncrement(c *commands.Call, o increxArgs) (increment, error) {
	largest := commands.MaxLongDouble()
	n := operands[commands.LongDouble]{lower: largest.Neg(), upper: largest}
	switch err := n.parse(c, o, commands.ParseLongDouble, "is not a valid float"); {
	case err != nil:
		return nil, err
	case n.by.IsInf():
		return nil, c.Fail("ERR BYFLOAT increment cannot be Infinity")
	case n.lower.Cmp(n.upper) > 0:
		return nil, c.Fail(errBoundsCross)
	}
	reply := func(value, added commands.LongDouble) {
		c.W.Array(2)
		c.W.DoubleText(value.Format())
		c.W.DoubleText(added.Format())
	}
	return func(text []byte) ([]byte, error) {
		old, ok := commands.ParseLongDouble(text)
		if !ok {
			return nil, c.Fail(commands.NotFloat)
		}
		if old.IsInf() {
			return nil, c.Fail("ERR value cannot be Infinity")
		}
		sum, finite := old.Add(n.by)
		result, clamped := clamp(sum, n.lower, n.upper)
		if (clamped || !finite) && !o.saturate {
			reply(old, commands.LongDouble{})
			return nil, nil
		}
		added, ok := result.Add(old.Neg())
		if !ok || !finite && !clamped {
			return nil, c.Fail("ERR applied increment would be Infinity")
		}
		reply(result, added)
		return result.Format(), nil
	}, nil
}

// clamp returns the number in [lower, upper] that is nearest to v, and whether it differs from v.
func clamp[T interface{ Cmp(T) int }](v, lower, upper T) (T, bool) {
	switch {
	case v.Cmp(lower) < 0:
		return lower, true
	case v.Cmp(upper) > 0:
		return upper, true
	}
	return v, false
}
