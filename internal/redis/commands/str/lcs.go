package str

import (
	"slices"

	"repld/internal/kv"
	"repld/internal/redis/commands"
)

// errLCSTooLong is the Redis error text. Redis uses four bytes for each pair of input bytes and
// limits that table to the maximum string size.
const errLCSTooLong = "ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len"

// cmdLCS implements LCS a b [LEN] [IDX [MINMATCHLEN length] [WITHMATCHLEN]].
func cmdLCS(c *commands.Call) error {
	var texts [2][]byte
	for i := range texts {
		e, ok, err := c.View.Get(c.Args[1+i])
		if err != nil {
			return err
		}
		if ok && e.Type != kv.TypeString {
			return c.Fail("ERR The specified keys must contain string values")
		}
		if err := c.Reserve(len(e.Value)); err != nil {
			return err
		}
		texts[i] = slices.Clone(e.Value)
	}
	a, b := texts[0], texts[1]
	var length, index, lengths bool
	var minLen int64
	for i := 3; i < len(c.Args); i++ {
		switch {
		case c.ArgIs(i, "len"):
			length = true
		case c.ArgIs(i, "idx"):
			index = true
		case c.ArgIs(i, "withmatchlen"):
			lengths = true
		case c.ArgIs(i, "minmatchlen") && i+1 < len(c.Args):
			i++
			var err error
			if minLen, err = c.IntArg(i); err != nil {
				return err
			}
		default:
			return c.Fail(commands.SyntaxError)
		}
	}
	switch {
	case length && index:
		return c.Fail("ERR If you want both the length and indexes, please just use IDX.")
	case (len(a)+1)*(len(b)+1) > c.Shared.MaxString/4:
		return c.Fail(errLCSTooLong)
	}
	const pairsPerEffort = 128
	if err := c.ExpectEffort(kv.Effort(len(a) * len(b) / pairsPerEffort)); err != nil {
		return err
	}
	// The search takes a bit for each pair of bytes, and one row of lengths.
	if err := c.Reserve(len(a)*len(b)/8 + 4*len(b)); err != nil {
		return err
	}
	runs, n := longestCommonSubsequence(a, b)
	switch {
	case length:
		c.W.Int(int64(n))
	case index:
		writeMatches(c, runs, n, minLen, lengths)
	default:
		text := make([]byte, 0, n)
		for _, r := range slices.Backward(runs) {
			text = append(text, a[r.a:r.a+r.n]...)
		}
		c.W.Bulk(text)
	}
	return nil
}

// lcsMatch is a run of n equal bytes at offset a in the first string and offset b in the second.
type lcsMatch struct{ a, b, n int }

func writeMatches(c *commands.Call, runs []lcsMatch, total int, minLen int64, lengths bool) {
	c.W.Map(2)
	c.W.BulkString("matches")
	at, n := c.W.Len(), 0
	span := func(from, n int) {
		c.W.Array(2)
		c.W.Int(int64(from))
		c.W.Int(int64(from + n - 1))
	}
	for _, r := range runs {
		if int64(r.n) < minLen {
			continue
		}
		n++
		if lengths {
			c.W.Array(3)
		} else {
			c.W.Array(2)
		}
		span(r.a, r.n)
		span(r.b, r.n)
		if lengths {
			c.W.Int(int64(r.n))
		}
	}
	c.W.InsertArray(at, n)
	c.W.BulkString("len")
	c.W.Int(int64(total))
}

// longestCommonSubsequence returns the matching runs of a and b, last run first, and their total
// length. It breaks ties as Redis does.
func longestCommonSubsequence(a, b []byte) (runs []lcsMatch, length int) {
	// LCS length of the current prefix of a and each prefix of b.
	best := make([]uint32, len(b)+1)
	// One bit per pair of differing bytes, set if it is best to skip the byte of a.
	up := make([]uint64, len(a)*len(b)/64+1)
	at := func(i, j int) int { return i*len(b) + j }
	for i, x := range a {
		corner := uint32(0)
		for j, y := range b {
			above := best[j+1]
			switch {
			case x == y:
				best[j+1] = corner + 1
			case above > best[j]:
				up[at(i, j)/64] |= 1 << (at(i, j) % 64)
			default:
				best[j+1] = best[j]
			}
			corner = above
		}
	}
	var r lcsMatch
	end := func() {
		if r.n > 0 {
			runs = append(runs, r)
		}
		r.n = 0
	}
	for i, j := len(a)-1, len(b)-1; i >= 0 && j >= 0; {
		switch {
		case a[i] == b[j]:
			r = lcsMatch{i, j, r.n + 1}
			i, j = i-1, j-1
		case up[at(i, j)/64]>>(at(i, j)%64)&1 == 1:
			end()
			i--
		default:
			end()
			j--
		}
	}
	end()
	return runs, int(best[len(b)])
}
