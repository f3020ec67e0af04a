package bitmap

import (
	"math"

	"repld/internal/redis/commands"
	"repld/internal/redis/resp"
)

// bitfieldOp is one operation of BITFIELD.
type bitfieldOp struct {
	name     byte // 'g'et, 's'et, 'i'ncrby
	signed   bool
	width    int
	offset   int64
	operand  int64
	overflow byte // 'w'rap, 's'at, 'f'ail
}

// bitfieldTypeArg parses a type such as i16 or u8.
func bitfieldTypeArg(c *commands.Call, i int) (signed bool, width int, err error) {
	b := c.Args[i]
	if len(b) > 1 && (b[0] == 'i' || b[0] == 'u') {
		signed = b[0] == 'i'
		if v, ok := resp.ParseInt(b[1:]); ok && v >= 1 && (v <= 63 || v == 64 && signed) {
			return signed, int(v), nil
		}
	}
	return false, 0, c.Fail("ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.")
}

var fieldReads, fieldWrites = commands.AccessOf("RO access"), commands.AccessOf("RW access update")

// bitfieldKeyAccess returns how BITFIELD accesses its key, which depends on the operations in args.
func bitfieldKeyAccess(args [][]byte) commands.KeyAccess {
	for i := 2; i < len(args); i++ {
		left := len(args) - i - 1
		switch {
		case commands.EqualFold(args[i], "get") && left >= 2:
			i += 2
		case commands.EqualFold(args[i], "overflow") && left >= 1:
			i++
		default:
			return fieldWrites
		}
	}
	return fieldReads
}

func parseBitOps(c *commands.Call) (ops []bitfieldOp, end int64, err error) {
	overflow := byte('w')
	for i := 2; i < len(c.Args); i++ {
		left := len(c.Args) - i - 1
		op := bitfieldOp{overflow: overflow}
		switch {
		case c.ArgIs(i, "get") && left >= 2:
			op.name = 'g'
		case c.ArgIs(i, "set") && left >= 3:
			op.name = 's'
		case c.ArgIs(i, "incrby") && left >= 3:
			op.name = 'i'
		case c.ArgIs(i, "overflow") && left >= 1:
			i++
			switch word := c.LowerArg(i); word {
			case "wrap", "sat", "fail":
				overflow = word[0]
			default:
				return nil, 0, c.Fail("ERR Invalid OVERFLOW type specified")
			}
			continue
		default:
			return nil, 0, c.Fail(commands.SyntaxError)
		}
		if op.signed, op.width, err = bitfieldTypeArg(c, i+1); err != nil {
			return nil, 0, err
		}
		if op.offset, err = bitOffsetArg(c, i+2, op.width); err != nil {
			return nil, 0, err
		}
		i += 2
		if op.name != 'g' {
			i++
			if op.operand, err = c.IntArg(i); err != nil {
				return nil, 0, err
			}
			end = max(end, op.offset+int64(op.width))
		}
		ops = append(ops, op)
	}
	return ops, end, nil
}

// cmdBitField implements BITFIELD and BITFIELD_RO.
func cmdBitField(c *commands.Call) error {
	ops, end, err := parseBitOps(c)
	if err != nil {
		return err
	}
	if end > 0 && c.Cmd.Name == "bitfield_ro" {
		return c.Fail("ERR BITFIELD_RO only supports the GET subcommand")
	}
	s, ok, err := c.OpenString(c.Args[1])
	if err != nil {
		return err
	}
	c.CountHitOrMiss(ok)
	length := (end + 7) / 8
	if length > int64(c.Shared.MaxString) {
		return c.Fail("ERR bit offset is not an integer or out of range")
	}
	if length == 0 {
		_, err := runBitOps(c, ops, s.ReadAt, nil)
		return err
	}
	c.Txn.MarkComputed()
	edit, err := c.Txn.EditString(c.Args[1], s, int(length))
	if err != nil {
		return err
	}
	changed, err := runBitOps(c, ops, edit.ReadAt, edit.WriteAt)
	if err != nil || !changed && int(length) <= s.Len() {
		return err
	}
	return edit.Save()
}

// runBitOps executes the operations and writes their replies.
func runBitOps(c *commands.Call, ops []bitfieldOp, read, write func(p []byte, offset int) error) (changed bool, err error) {
	c.W.Array(len(ops))
	var buf [9]byte // 64 bits at any offset
	for _, op := range ops {
		offset, bit := int(op.offset>>3), op.offset&7
		field := buf[:(int(bit)+op.width+7)/8]
		if err := read(field, offset); err != nil {
			return false, err
		}
		old := op.extend(readBits(field, bit, op.width))
		if op.name == 'g' {
			c.W.Int(old)
			continue
		}
		v, fits := op.result(old)
		if !fits && op.overflow == 'f' {
			c.W.Null()
			continue
		}
		if v != old {
			changed = true
			writeBits(field, bit, op.width, uint64(v))
			if err := write(field, offset); err != nil {
				return false, err
			}
		}
		if op.name == 's' {
			v = old
		}
		c.W.Int(v)
	}
	return changed, nil
}

// extend sign-extends or zero-extends the low op.width bits of v.
func (op *bitfieldOp) extend(v uint64) int64 {
	unused := 64 - op.width
	if op.signed {
		return int64(v<<unused) >> unused
	}
	return int64(v << unused >> unused)
}

// result returns the value that replaces old. A value that does not fit the type is wrapped or
// saturated.
func (op *bitfieldOp) result(old int64) (v int64, fits bool) {
	low, high := int64(0), int64(math.MaxInt64)
	if op.signed {
		high >>= 64 - op.width
		low = -high - 1
	} else {
		high >>= 63 - op.width
	}
	above, below := false, false
	if op.name == 's' {
		v = op.operand
		above, below = v > high || v < 0 && !op.signed, v < low && op.signed
	} else {
		v = old + op.operand
		switch {
		case op.operand > 0 && v < old:
			above = true
		case op.operand < 0 && v > old:
			below = true
		default:
			above, below = v > high, v < low
		}
	}
	switch {
	case !above && !below:
		return v, true
	case op.overflow == 'w':
		return op.extend(uint64(v)), false
	case above:
		return high, false
	}
	return low, false
}
