package kv

// Cost is the number of rows that a record reads and writes, and their size. Unlike time, it does
// not depend on the machine.
type Cost struct{ Rows, Bytes int }

// add counts a row, unless c is nil.
func (c *Cost) add(key, value []byte) {
	if c != nil {
		c.Rows++
		c.Bytes += len(key) + len(value)
	}
}

// Measure calls fn, and returns the cost of its reads of the applied state and of all the record's
// writes. It is for tests of R22.
func (t *Txn) Measure(fn func()) Cost {
	var c Cost
	t.cost = &c
	fn()
	t.cost = nil
	return Cost{c.Rows + int(t.payload.N), c.Bytes + t.Size()}
}
