// Package bitmap implements the Redis bitmap and bitfield commands, which operate on strings.
package bitmap

import (
	"repld/internal/redis/commands"
	"repld/internal/redis/resp"
)

// Commands returns the bitmap commands.
func Commands() []*commands.Command {
	return commands.WithDocGroup("bitmap", []*commands.Command{
		{Name: "setbit", Arity: 4, Flags: commands.Write | commands.DenyOOM, Keys: commands.Key1, Specs: "RW access update", Since: "2.2.0", Doc: "Sets a bit and returns its previous value.", Do: cmdSetBit},
		{Name: "getbit", Arity: 3, Flags: commands.Read | commands.Fast, Keys: commands.Key1, Specs: "RO access", Since: "2.2.0", Doc: "Returns a bit.", Do: cmdGetBit},
		{Name: "bitcount", Arity: -2, Flags: commands.Read, Keys: commands.Key1, Specs: "RO access", Since: "2.6.0", Doc: "Counts the bits that are set.", Do: cmdBitCount},
		{Name: "bitpos", Arity: -3, Flags: commands.Read, Keys: commands.Key1, Specs: "RO access", Since: "2.8.7", Doc: "Finds the first set or clear bit.", Do: cmdBitPos},
		{Name: "bitop", Arity: -4, Flags: commands.Write | commands.DenyOOM, Keys: commands.KeyArgRange{First: 2, Last: -1, Step: 1}, Specs: "OW update @2|RO access @3:-1", Since: "2.6.0", Doc: "Stores the result of a bitwise operation on strings.", Do: cmdBitOp},
		{Name: "bitfield", Arity: -2, Flags: commands.Write | commands.DenyOOM, Keys: commands.Key1, Specs: "RW access update variable_flags", Access: bitfieldKeyAccess, Since: "3.2.0", Doc: "Reads and changes integers of any width.", Do: cmdBitField},
		{Name: "bitfield_ro", Arity: -2, Flags: commands.Read | commands.Fast, Keys: commands.Key1, Specs: "RO access", Since: "6.0.0", Doc: "Reads integers of any width.", Do: cmdBitField},
	})
}

// bitOffsetArg parses argument i as a bit offset. If width is positive, "#n" means n times width.
func bitOffsetArg(c *commands.Call, i, width int) (int64, error) {
	const wrong = "ERR bit offset is not an integer or out of range"
	b := c.Args[i]
	times := int64(1)
	if width > 0 && len(b) > 0 && b[0] == '#' {
		b, times = b[1:], int64(width)
	}
	v, ok := resp.ParseInt(b)
	if !ok || v < 0 || v > int64(c.Shared.MaxString)*8 || v*times>>3 >= int64(c.Shared.MaxString) {
		return 0, c.Fail(wrong)
	}
	return v * times, nil
}

func cmdSetBit(c *commands.Call) error {
	const wrong = "ERR bit is not an integer or out of range"
	at, err := bitOffsetArg(c, 2, 0)
	if err != nil {
		return err
	}
	on, err := c.IntArgOrFail(3, wrong)
	if err != nil {
		return err
	}
	if on != 0 && on != 1 {
		return c.Fail(wrong)
	}
	s, _, err := c.OpenString(c.Args[1])
	if err != nil {
		return err
	}
	b, offset := []byte{0}, int(at>>3)
	if err := s.ReadAt(b, offset); err != nil {
		return err
	}
	was := int64(readBits(b, at&7, 1))
	c.W.Int(was)
	if was == on && offset < s.Len() {
		return nil
	}
	writeBits(b, at&7, 1, uint64(on))
	return c.SetRange(c.Args[1], s, offset, b)
}

func cmdGetBit(c *commands.Call) error {
	at, err := bitOffsetArg(c, 2, 0)
	if err != nil {
		return err
	}
	s, ok, err := c.OpenString(c.Args[1])
	if err != nil {
		return err
	}
	c.CountHitOrMiss(ok)
	b := []byte{0}
	if err := s.ReadAt(b, int(at>>3)); err != nil {
		return err
	}
	c.W.Int(int64(readBits(b, at&7, 1)))
	return nil
}

// readBits returns n bits (at most 64) starting at bit offset at. Bits past the end of b are 0.
func readBits(b []byte, at int64, n int) (v uint64) {
	for i := range int64(n) {
		v <<= 1
		if byteAt := (at + i) >> 3; byteAt < int64(len(b)) {
			v |= uint64(b[byteAt]>>(7-(at+i)&7)) & 1
		}
	}
	return v
}

func writeBits(b []byte, at int64, n int, v uint64) {
	for i := range int64(n) {
		mask := byte(0x80) >> ((at + i) & 7)
		if b[(at+i)>>3] &^= mask; v>>(int64(n)-1-i)&1 == 1 {
			b[(at+i)>>3] |= mask
		}
	}
}

// bitRange parses "start end [BYTE|BIT]" for BITCOUNT and BITPOS and returns the bit range [from,
// to).
func bitRange(c *commands.Call, i, size int) (from, to int64, err error) {
	low, err := c.IntArg(i)
	if err != nil {
		return 0, 0, err
	}
	unit, high := int64(8), int64(-1)
	end := func() (err error) {
		if len(c.Args) > i+1 {
			high, err = c.IntArg(i + 1)
		}
		return err
	}
	if c.Cmd.Name == "bitcount" { // the two commands report errors in a different order
		if err := end(); err != nil {
			return 0, 0, err
		}
		if low < 0 && high < 0 && low > high {
			return 0, 0, nil
		}
	}
	if len(c.Args) == i+3 {
		switch {
		case c.ArgIs(i+2, "bit"):
			unit = 1
		case c.ArgIs(i+2, "byte"):
		default:
			return 0, 0, c.Fail(commands.SyntaxError)
		}
	}
	if err := end(); err != nil {
		return 0, 0, err
	}
	total := int64(size) * 8 / unit
	if low < 0 {
		low = max(low+total, 0)
	}
	if high < 0 {
		high = max(high+total, 0)
	}
	high = min(high, total-1)
	if low > high {
		return 0, 0, nil
	}
	return low * unit, (high + 1) * unit, nil
}

func cmdBitCount(c *commands.Call) error {
	s, ok, err := c.OpenString(c.Args[1])
	if err != nil {
		return err
	}
	if c.CountHitOrMiss(ok); !ok {
		c.W.Int(0)
		return nil
	}
	from, to := int64(0), int64(s.Len())*8
	switch len(c.Args) {
	case 2:
	case 4, 5:
		if from, to, err = bitRange(c, 2, s.Len()); err != nil {
			return err
		}
	default:
		return c.Fail(commands.SyntaxError)
	}
	n := int64(0)
	if err := eachPiece(s, from, to, func(p piece) bool { n += p.count(); return true }); err != nil {
		return err
	}
	c.W.Int(n)
	return nil
}

func cmdBitPos(c *commands.Call) error {
	bit, err := c.IntArg(2)
	if err != nil {
		return err
	}
	if bit != 0 && bit != 1 {
		return c.Fail("ERR The bit argument must be 1 or 0.")
	}
	s, ok, err := c.OpenString(c.Args[1])
	if err != nil {
		return err
	}
	if c.CountHitOrMiss(ok); !ok {
		c.W.Int(-bit)
		return nil
	}
	from, to := int64(0), int64(s.Len())*8
	switch len(c.Args) {
	case 3:
	case 4, 5, 6:
		if from, to, err = bitRange(c, 3, s.Len()); err != nil {
			return err
		}
	default:
		return c.Fail(commands.SyntaxError)
	}
	at := int64(-1)
	if err := eachPiece(s, from, to, func(p piece) bool { at = p.find(bit); return at < 0 }); err != nil {
		return err
	}
	if at < 0 && bit == 0 && from < to && len(c.Args) < 5 {
		at = to // bits past the end of the string are 0
	}
	c.W.Int(at)
	return nil
}
