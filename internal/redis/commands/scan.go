package commands

import (
	"bytes"
	"math/rand/v2"
	"strings"

	"repld/internal/kv"
	"repld/internal/redis/glob"
	"repld/internal/redis/resp"
)

// stringEncoding returns the encoding that Redis chooses for a string written by SET.
func stringEncoding(value []byte) string {
	switch _, isInt := resp.ParseInt(value); {
	case isInt:
		return "int"
	case len(value) <= 44:
		return "embstr"
	default:
		return "raw"
	}
}

// iterate calls fn for each key in a range until fn returns false.
func (c *Call) iterate(o kv.RangeOptions, fn func(it kv.Iterator) bool) error {
	it, err := c.View.Iter(o)
	if err != nil {
		return err
	}
	for it.Next() && fn(it) {
	}
	err = it.Err()
	if e := it.Close(); err == nil {
		err = e
	}
	return err
}

func cmdKeys(c *Call) error {
	pattern := c.Args[1]
	o := kv.RangeOptions{KeysOnly: true}
	if prefix := glob.LiteralPrefix(pattern); len(prefix) > 0 {
		o.Lower, o.Upper = prefix, kv.PrefixEnd(prefix)
	}
	return c.replyKeyRange(o, -1, 1, func(it kv.Iterator) bool {
		if !glob.Match(pattern, it.Key(), false) {
			return false
		}
		c.W.Bulk(it.Key())
		return true
	})
}

// cmdRandomKey seeks to a random point between the first and last keys and then steps a few keys
// forward or backward. Any key can be returned, but the distribution is not uniform, because the
// keys are sorted rather than hashed.
func cmdRandomKey(c *Call) error {
	first, found, err := c.keyAtOffset(kv.RangeOptions{}, 0)
	if err != nil {
		return err
	}
	if !found {
		c.W.Null()
		return nil
	}
	last, _, err := c.keyAtOffset(kv.RangeOptions{Reverse: true}, 0)
	if err != nil {
		return err
	}
	n, err := c.View.Len()
	if err != nil {
		return err
	}
	o, steps := kv.RangeOptions{}, rand.IntN(randomSteps)
	if n <= randomSteps {
		steps = rand.IntN(int(max(n, 1)))
	} else if rand.IntN(2) == 0 {
		o.Lower = randomKeyBetween(first, last)
	} else {
		o.Upper, o.Reverse = randomKeyBetween(first, last), true
	}
	key, found, err := c.keyAtOffset(o, steps)
	if err != nil {
		return err
	}
	if !found {
		key = last
	}
	c.W.Bulk(key)
	return nil
}

// randomSteps limits how many keys RANDOMKEY steps over after seeking.
const randomSteps = 32

// keyAtOffset returns the key at offset steps in a range, or the last key if the range is shorter.
func (c *Call) keyAtOffset(o kv.RangeOptions, steps int) (key []byte, found bool, err error) {
	o.KeysOnly = true
	err = c.iterate(o, func(it kv.Iterator) bool {
		key, found = append(key[:0], it.Key()...), true
		steps--
		return steps >= 0
	})
	return key, found, err
}

// randomKeyBetween returns a random string between first and last. It considers only the 8 bytes
// after their common prefix.
func randomKeyBetween(first, last []byte) []byte {
	n := 0
	for n < len(first) && n < len(last) && first[n] == last[n] {
		n++
	}
	lo, hi := prefixUint64(first[n:]), prefixUint64(last[n:])
	v := lo
	if hi > lo {
		v += rand.Uint64N(hi - lo)
	}
	key := append([]byte(nil), first[:n]...)
	for shift := 56; shift >= 0; shift -= 8 {
		key = append(key, byte(v>>shift))
	}
	return key
}

// prefixUint64 returns the first 8 bytes of b, padded with zeros, as a big-endian number.
func prefixUint64(b []byte) uint64 {
	var v uint64
	for i := range 8 {
		v <<= 8
		if i < len(b) {
			v |= uint64(b[i])
		}
	}
	return v
}

// maxScanCount bounds the work of one SCAN.
const maxScanCount = 100_000

func cmdScan(c *Call) error {
	cursor, ok := parseCursor(c.Args[1])
	if !ok {
		return c.Fail("ERR invalid cursor")
	}
	var pattern, wantType []byte
	count := int64(10)
	for i := 2; i < len(c.Args); i += 2 {
		more := i+1 < len(c.Args)
		switch {
		case c.ArgIs(i, "count") && more:
			v, err := c.IntArg(i + 1)
			if err != nil {
				return err
			}
			if v < 1 {
				return c.Fail(SyntaxError)
			}
			count = min(v, maxScanCount)
		case c.ArgIs(i, "match") && more:
			pattern = c.Args[i+1]
		case c.ArgIs(i, "type") && more:
			wantType = c.Args[i+1]
		default:
			return c.Fail(SyntaxError)
		}
	}
	return c.scan(cursor, pattern, wantType, int(count))
}

// scan examines up to count keys starting at the cursor and replies with those that match.
func (c *Call) scan(cursor uint64, pattern, wantType []byte, count int) error {
	prefix := glob.LiteralPrefix(pattern)
	from, err := c.resumeKey(cursor, prefix)
	if err != nil {
		return err
	}
	o := kv.RangeOptions{KeysOnly: true, Lower: from, Upper: kv.PrefixEnd(prefix)}
	if o.Upper != nil && bytes.Compare(o.Lower, o.Upper) >= 0 {
		c.W.Array(2)
		c.W.BulkString("0")
		c.W.Array(0)
		return nil
	}
	start := c.W.Len()
	found, next := 0, uint64(0)
	err = c.iterate(o, func(it kv.Iterator) bool {
		key := it.Key()
		if count == 0 {
			next = c.Shared.Cursors.issue(key)
			return false
		}
		count--
		matches := pattern == nil || glob.Match(pattern, key, false)
		if matches && (wantType == nil || EqualFold(wantType, strings.ToLower(it.Entry().TypeName()))) {
			c.W.Bulk(key)
			found++
		}
		return !c.W.Overflow()
	})
	c.W.InsertScan(start, next, found)
	return err
}
