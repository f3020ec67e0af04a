package commands

// NonNegativeArg parses argument i as a non-negative count.
func (c *Call) NonNegativeArg(i int) (int64, error) {
	v, err := c.IntArgOrFail(i, "ERR value is out of range, must be positive")
	if err == nil && v < 0 {
		return 0, c.Fail("ERR value is out of range, must be positive")
	}
	return v, err
}

// ErrNumKeys is the error reply for a key count that is not positive.
const ErrNumKeys = "ERR numkeys should be greater than 0"

// ParseNumKeys parses argument i as numkeys and returns the keys after it. At least trailing
// arguments must follow the keys. tooFew and tooMany are the error replies for an invalid count.
func (c *Call) ParseNumKeys(i, trailing int, tooFew, tooMany string) (keys [][]byte, err error) {
	notInt := tooFew
	if tooFew != ErrNumKeys {
		notInt = NotInt
	}
	n, err := c.IntArgOrFail(i, notInt)
	if err != nil {
		return nil, err
	}
	if n <= 0 {
		return nil, c.Fail(tooFew)
	}
	if n > int64(len(c.Args)-i-1-trailing) {
		return nil, c.Fail(tooMany)
	}
	return c.Args[i+1 : i+1+int(n)], nil
}

// LimitArg parses the trailing LIMIT option of SINTERCARD and ZINTERCARD. 0 means no limit.
func (c *Call) LimitArg(from int) (limit int64, err error) {
	for i := from; i < len(c.Args); i++ {
		if !c.ArgIs(i, "limit") || i+1 == len(c.Args) {
			return 0, c.Fail(SyntaxError)
		}
		i++
		const text = "ERR LIMIT can't be negative"
		if limit, err = c.IntArgOrFail(i, text); err != nil {
			return 0, err
		}
		if limit < 0 {
			return 0, c.Fail(text)
		}
	}
	return limit, nil
}

// MPopArgs parses the arguments of LMPOP, ZMPOP and their blocking variants. from is the index of
// numkeys.
func (c *Call) MPopArgs(from int, end func(c *Call, i int) (bool, error)) (keys [][]byte, first bool, count int64, err error) {
	if keys, err = c.ParseNumKeys(from, 1, ErrNumKeys, SyntaxError); err != nil {
		return nil, false, 0, err
	}
	i := from + 1 + len(keys)
	if first, err = end(c, i); err != nil {
		return nil, false, 0, err
	}
	count = -1
	for i++; i < len(c.Args); i += 2 {
		if !c.ArgIs(i, "count") || i+1 == len(c.Args) || count >= 0 {
			return nil, false, 0, c.Fail(SyntaxError)
		}
		const text = "ERR count should be greater than 0"
		if count, err = c.IntArgOrFail(i+1, text); err != nil {
			return nil, false, 0, err
		}
		if count <= 0 {
			return nil, false, 0, c.Fail(text)
		}
	}
	return keys, first, max(count, 1), nil
}

func ClampIndexes(a, b int64, n int) (from, to int) {
	if a < 0 {
		a = max(a+int64(n), 0)
	}
	if b < 0 {
		b += int64(n)
	}
	if a > b || a >= int64(n) {
		return 0, -1
	}
	return int(a), int(min(b, int64(n)-1))
}
