package bitmap

import (
	"strings"

	"repld/internal/kv"
	"repld/internal/redis/commands"
)

func and(a, b byte) byte    { return a & b }
func or(a, b byte) byte     { return a | b }
func xor(a, b byte) byte    { return a ^ b }
func andNot(a, b byte) byte { return a &^ b }

func cmdBitOp(c *commands.Call) error {
	if err := reserveResults(c, c.Args[3:]); err != nil {
		return err
	}
	result, err := bitOp(c, c.LowerArg(1), c.Args[3:])
	if err != nil {
		return err
	}
	c.W.Int(int64(len(result)))
	if len(result) == 0 {
		_, err := c.Txn.Delete(c.Args[2])
		return err
	}
	c.Txn.MarkComputed() // the target is often one of the operands
	defer c.Txn.MarkReplaced(c.Args[2])
	return c.Txn.Set(c.Args[2], result, 0)
}

// reserveResults asks for the two intermediate results that an operation holds at most. Each is as
// long as the longest source.
func reserveResults(c *commands.Call, keys [][]byte) error {
	longest := 0
	for _, key := range keys {
		e, _, err := c.View.Lookup(key)
		if err != nil {
			return err
		}
		s, _ := kv.OpenString(nil, e) // reading the value reports a damaged meta row
		longest = max(longest, s.Len())
	}
	return c.Reserve(2 * longest)
}

// bitOp computes the named operation. The result is as long as the longest source.
func bitOp(c *commands.Call, name string, keys [][]byte) ([]byte, error) {
	switch name {
	case "and":
		return fold(c, keys, and)
	case "or":
		return fold(c, keys, or)
	case "xor":
		return fold(c, keys, xor)
	case "diff":
		return firstWithOthers(c, keys, andNot)
	case "diff1":
		return firstWithOthers(c, keys, func(first, others byte) byte { return others &^ first })
	case "andor":
		return firstWithOthers(c, keys, and)
	case "one":
		return exactlyOne(c, keys)
	case "not":
		if len(keys) != 1 {
			return nil, c.Fail("ERR BITOP NOT must be called with a single source key.")
		}
		e, _, err := c.GetString(keys[0])
		return combine(nil, e.Value, func(_, b byte) byte { return ^b }), err
	}
	return nil, c.Fail(commands.SyntaxError)
}

// combine applies op to each pair of bytes, reusing a. The shorter operand is padded with zeros.
func combine(a, b []byte, op func(a, b byte) byte) []byte {
	a = append(a, make([]byte, max(len(b)-len(a), 0))...)
	for i := range b {
		a[i] = op(a[i], b[i])
	}
	for i := len(b); i < len(a); i++ {
		a[i] = op(a[i], 0)
	}
	return a
}

// fold combines the strings at keys from left to right.
func fold(c *commands.Call, keys [][]byte, op func(a, b byte) byte) (result []byte, err error) {
	for i, key := range keys {
		e, _, err := c.GetString(key)
		if err != nil {
			return nil, err
		}
		if i == 0 {
			result = append(result, e.Value...)
		} else {
			result = combine(result, e.Value, op)
		}
	}
	return result, nil
}

// firstWithOthers combines the first string with the OR of the others.
func firstWithOthers(c *commands.Call, keys [][]byte, op func(first, others byte) byte) ([]byte, error) {
	if len(keys) < 2 {
		return nil, c.Fail("ERR BITOP " + strings.ToUpper(c.LowerArg(1)) + " must be called with at least two source keys.")
	}
	first, err := fold(c, keys[:1], or)
	if err != nil {
		return nil, err
	}
	others, err := fold(c, keys[1:], or)
	return combine(first, others, op), err
}

// exactlyOne returns the bits that are set in exactly one of the strings.
func exactlyOne(c *commands.Call, keys [][]byte) ([]byte, error) {
	var seen, repeated []byte
	for _, key := range keys {
		e, _, err := c.GetString(key)
		if err != nil {
			return nil, err
		}
		repeated = append(repeated, make([]byte, len(seen)-len(repeated))...)
		for i := range min(len(seen), len(e.Value)) {
			repeated[i] |= seen[i] & e.Value[i]
		}
		seen = combine(seen, e.Value, or)
	}
	return combine(seen, repeated, andNot), nil
}
