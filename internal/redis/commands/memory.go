package commands

import (
	"repld/internal/collection"
	"repld/internal/kv"
)

// keyOverhead is the approximate memtable space that a key uses in addition to its name and value.
const keyOverhead = 56

// defaultSamples is the number of elements from which the size of a collection is extrapolated.
const defaultSamples = 5

// MemoryUsage implements MEMORY USAGE key [SAMPLES count].
func MemoryUsage(c *Call) error {
	samples := defaultSamples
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
		samples = int(n)
	}
	e, ok, err := c.View.Lookup(c.Args[2])
	if err != nil {
		return err
	}
	if !ok {
		c.W.Null()
		return nil
	}
	size := int64(len(c.Args[2]) + kv.ValueLen(e) + keyOverhead)
	if e.Rows != 0 && e.Type != kv.TypeLargeString && e.Type != kv.TypeModule {
		c.MultiRow = true
		rows, err := collection.EstimateRowBytes(c.View, c.Args[2], e, samples)
		if err != nil {
			return err
		}
		size += rows
	}
	c.W.Int(size)
	return nil
}
