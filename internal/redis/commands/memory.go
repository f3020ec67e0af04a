package commands

// keyOverhead is the approximate memtable space that a key uses in addition to its name and value.
const keyOverhead = 56

func MemoryUsage(c *Call) error {
	for i := 3; i < len(c.Args); i += 2 {
		if !c.ArgIs(i, "samples") || i+1 >= len(c.Args) {
			return c.Fail(SyntaxError)
		}
		n, err := c.IntArg(i + 1)
		if err != nil {
			return err
		}
		if n < 0 {
			return c.Fail(SyntaxError)
		}
	}
	e, ok, err := c.View.Lookup(c.Args[2])
	if err != nil {
		return err
	}
	if !ok {
		c.W.Null()
		return nil
	}
	c.W.Int(int64(len(c.Args[2]) + valueLen(e) + keyOverhead))
	return nil
}
