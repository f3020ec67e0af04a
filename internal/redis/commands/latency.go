package commands

// Latencies is a histogram of a command's execution times. The buckets have upper bounds of 1, 2,
// 4, … microseconds, except for the last, which has none.
type Latencies struct {
	TotalNanos uint64
	buckets    [latencyBuckets]uint64
}

const latencyBuckets = 26

// LatencyHistogram implements LATENCY HISTOGRAM [command …]. It writes a cumulative histogram in
// microseconds for each command that has run. A container command includes its subcommands.
func LatencyHistogram(c *Call) error {
	at, n := c.W.Len(), 0
	answer := func(cmd *Command) {
		if cmd.Stats.Latencies().writeHistogram(c, cmd.Full) {
			n++
		}
	}
	if len(c.Args) == 2 {
		c.Shared.Table.Each(answer)
	}
	for _, name := range c.Args[2:] {
		cmd := c.Shared.Table.find(name)
		if cmd == nil {
			continue
		}
		answer(cmd)
		for _, sub := range cmd.Subs {
			answer(sub)
		}
	}
	if c.W.Proto() == 3 {
		c.W.InsertMap(at, n)
	} else {
		c.W.InsertArray(at, 2*n)
	}
	return nil
}

// writeHistogram writes the histogram of one command. It returns false if there are no samples.
func (l *Latencies) writeHistogram(c *Call, name string) bool {
	var counts [len(l.buckets)]int64
	total, n := int64(0), 0
	for i := range l.buckets {
		if counts[i] = int64(l.buckets[i]); counts[i] > 0 {
			total += counts[i]
			n++
		}
	}
	if n == 0 {
		return false
	}
	c.W.BulkString(name)
	c.W.Map(2)
	c.W.BulkString("calls")
	c.W.Int(total)
	c.W.BulkString("histogram_usec")
	c.W.Map(n)
	upTo := int64(0)
	for i, count := range counts {
		if upTo += count; count > 0 {
			c.W.Int(1 << i)
			c.W.Int(upTo)
		}
	}
	return true
}

// Quantile returns the upper bound, in microseconds, of the bucket that contains the p-quantile.
func (l *Latencies) Quantile(p float64) float64 {
	total := uint64(0)
	for i := range l.buckets {
		total += l.buckets[i]
	}
	seen, last := uint64(0), 0
	for i := range l.buckets {
		if n := l.buckets[i]; n > 0 {
			seen, last = seen+n, i
		}
		if seen > 0 && float64(seen) >= p*float64(total) {
			return float64(uint64(1) << i)
		}
	}
	return float64(uint64(1) << last)
}
