package commands

// Counts holds the statistics of one attempt to execute a command. A command can be restarted, and
// only its last attempt counts.
type Counts struct {
	hits, misses uint64
	calls        []callCount  // of the commands that a script has called
	keys         []pendingKey // of those commands, while [Shared.HotKeys] is set
}

type callCount struct {
	cmd *Command
	n   uint64
}

func (c *Counts) addCalls(cmd *Command, n uint64) {
	for i := range c.calls {
		if c.calls[i].cmd == cmd {
			c.calls[i].n += n
			return
		}
	}
	c.calls = append(c.calls, callCount{cmd, n})
}

// moveFrom adds the counts of a script's commands to c.
func (c *Counts) moveFrom(script *Counts) {
	c.hits, c.misses = c.hits+script.hits, c.misses+script.misses
	for _, call := range script.calls {
		c.addCalls(call.cmd, call.n)
	}
	for _, k := range script.keys {
		c.addKey(k)
	}
	script.Discard()
}

// Commit adds the counts to the server's statistics, and discards them.
func (c *Counts) Commit(to *Shared) {
	if c.hits > 0 {
		to.Hits.Add(c.hits)
	}
	if c.misses > 0 {
		to.Misses.Add(c.misses)
	}
	for _, call := range c.calls {
		call.cmd.Stats.AddCalls(call.n)
	}
	for _, k := range c.keys {
		k.to.Add(k.key, k.write)
	}
	c.Discard()
}

// Discard forgets the counts.
func (c *Counts) Discard() {
	c.hits, c.misses, c.calls = 0, 0, c.calls[:0]
	c.keys = nil
}
