package stream

import (
	"repld/internal/collection"
	"repld/internal/redis/commands"
)

// groupCommands returns the consumer group commands.
func groupCommands() []*commands.Command {
	sub := func(name string, arity int, flags commands.Flag, specs, doc string, do func(*commands.Call) error) *commands.Command {
		return &commands.Command{Name: name, Arity: arity, Flags: flags, Keys: commands.Key2, Specs: specs, Doc: doc, Do: do}
	}
	const tip = "nondeterministic_output"
	consumers := sub("consumers", 4, commands.Read, "RO access", "Lists the consumers of a group.", cmdXInfoConsumers)
	consumers.Tips = tip
	return []*commands.Command{
		{Name: "xreadgroup", Arity: -7, Flags: commands.Write | commands.WaitsForKey | commands.MovableKeys, Specs: "RO access @STREAMS:2:4", TimeoutKeyword: "block", Since: "5.0.0", Doc: "Delivers entries to a consumer of a group. Can block until one is available.", Do: cmdXReadGroup},
		{Name: "xgroup", Arity: -2, Flags: commands.NoCategories, Since: "5.0.0", Doc: "Manages consumer groups.", Do: commands.FailMissingSubcommand, Subs: []*commands.Command{
			sub("create", -5, commands.Write|commands.DenyOOM, "RW insert", "Creates a group.", cmdXGroupCreate),
			sub("setid", -5, commands.Write, "RW update", "Sets the last delivered id of a group.", cmdXGroupSetID),
			sub("destroy", 4, commands.Write, "RW delete", "Removes a group.", cmdXGroupDestroy),
			sub("createconsumer", 5, commands.Write|commands.DenyOOM, "RW insert", "Creates a consumer in a group.", cmdXGroupCreateConsumer),
			sub("delconsumer", 5, commands.Write, "RW delete", "Removes a consumer from a group.", cmdXGroupDelConsumer),
			commands.HelpSubcommand("stream"),
		}},
		{Name: "xack", Arity: -4, Flags: commands.Write | commands.Fast, Keys: commands.Key1, Specs: "RW update", Since: "5.0.0", Doc: "Acknowledges entries that were delivered to a group.", Do: cmdXAck},
		{Name: "xackdel", Arity: -6, Flags: commands.Write | commands.Fast, Keys: commands.Key1, Specs: "RW update delete", Since: "8.2.0", Doc: "Acknowledges entries and deletes them.", Do: cmdXAckDel},
		{Name: "xnack", Arity: -7, Flags: commands.Write | commands.Fast, Keys: commands.Key1, Specs: "RW update", Since: "8.8.0", Doc: "Releases pending entries so that any consumer can claim them at once.", Do: cmdXNack},
		{Name: "xpending", Arity: -3, Flags: commands.Read, Keys: commands.Key1, Specs: "RO access", Tips: tip, Since: "5.0.0", Doc: "Lists the entries that were delivered to a group but not acknowledged.", Do: cmdXPending},
		{Name: "xclaim", Arity: -6, Flags: commands.Write | commands.Fast, Keys: commands.Key1, Specs: "RW update", Tips: tip, Since: "5.0.0", Doc: "Transfers pending entries to another consumer.", Do: cmdXClaim},
		{Name: "xautoclaim", Arity: -6, Flags: commands.Write | commands.Fast, Keys: commands.Key1, Specs: "RW delete", Tips: tip, Since: "6.2.0", Doc: "Transfers pending entries that have been idle too long to another consumer.", Do: cmdXAutoClaim},
		{Name: "xinfo", Arity: -2, Flags: commands.NoCategories, Since: "5.0.0", Doc: "Describes streams.", Do: commands.FailMissingSubcommand, Subs: []*commands.Command{
			sub("stream", -3, commands.Read, "RO access", "Describes a stream.", cmdXInfoStream),
			sub("groups", 3, commands.Read, "RO access", "Lists the consumer groups of a stream.", cmdXInfoGroups),
			consumers,
			commands.HelpSubcommand("stream"),
		}},
	}
}

// openGroup opens the stream at key and its named consumer group. The group is nil if it does not
// exist.
func openGroup(c *commands.Call, key, name []byte) (*collection.Stream, *collection.Group, error) {
	s, err := c.OpenStream(key)
	if err != nil {
		return nil, nil, err
	}
	g, err := s.Group(name)
	return s, g, err
}

func failNoGroup(c *commands.Call, key, name []byte) error {
	return c.Fail("NOGROUP No such key '" + commands.CString(key) + "' or consumer group '" + commands.CString(name) + "'")
}

func failNoGroupOf(c *commands.Call, key, name []byte) error {
	return c.Fail("NOGROUP No such consumer group '" + commands.CString(name) + "' for key name '" + commands.CString(key) + "'")
}

const errNoStream = "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically."

// openXGroupTarget opens the group that an XGROUP subcommand names. Argument 2 is the key and
// argument 3 is the group.
func openXGroupTarget(c *commands.Call) (*collection.Stream, *collection.Group, error) {
	s, g, err := openGroup(c, c.Args[2], c.Args[3])
	switch {
	case err != nil:
	case !s.Exists():
		err = c.Fail(errNoStream)
	case g == nil:
		err = failNoGroupOf(c, c.Args[2], c.Args[3])
	}
	return s, g, err
}

// groupOptions parses the options after the start ID of XGROUP CREATE and XGROUP SETID.
func groupOptions(c *commands.Call, create bool) (makeStream bool, read int64, err error) {
	read = -1
	for i := 5; i < len(c.Args); i++ {
		switch {
		case create && c.ArgIs(i, "mkstream"):
			makeStream = true
		case c.ArgIs(i, "entriesread") && i+1 < len(c.Args):
			i++
			if read, err = c.IntArg(i); err != nil {
				return false, 0, err
			}
			if read < -1 {
				return false, 0, c.Fail("ERR value for ENTRIESREAD must be positive or -1")
			}
		default:
			return false, 0, c.FailSubArity()
		}
	}
	return makeStream, read, nil
}

// groupStart parses argument 4, the start ID of the group.
func groupStart(c *commands.Call, s *collection.Stream) (collection.StreamID, error) {
	if string(c.Args[4]) == "$" {
		return s.Last, nil
	}
	return streamID(c, 4, 0)
}

func cmdXGroupCreate(c *commands.Call) error {
	makeStream, read, err := groupOptions(c, true)
	if err != nil {
		return err
	}
	s, g, err := openGroup(c, c.Args[2], c.Args[3])
	if err != nil {
		return err
	}
	if !s.Exists() && !makeStream {
		return c.Fail(errNoStream)
	}
	if len(c.Args) > 8 { // options may repeat, but the argument count is limited
		return c.FailSubArity()
	}
	last, err := groupStart(c, s)
	if err != nil {
		return err
	}
	if g != nil {
		return c.Fail("BUSYGROUP Consumer Group name already exists")
	}
	if len(c.Args[3]) > collection.MaxName {
		return collection.ErrTooLong
	}
	if !s.Exists() {
		if err := s.Create(); err != nil {
			return err
		}
	}
	if g, err = s.NewGroup(c.Args[3]); err != nil {
		return err
	}
	g.SetLastDelivered(last, limitEntriesRead(c, s, read))
	if err := g.Save(); err != nil {
		return err
	}
	c.W.OK()
	return s.Save()
}

func cmdXGroupSetID(c *commands.Call) error {
	_, read, err := groupOptions(c, false)
	if err != nil {
		return err
	}
	s, g, err := openXGroupTarget(c)
	if err != nil {
		return err
	}
	if len(c.Args) > 7 {
		return c.FailSubArity()
	}
	last := collection.StreamID{}
	switch string(c.Args[4]) {
	case "-":
	case "+":
		last = collection.LastStreamID
	default:
		if last, err = groupStart(c, s); err != nil {
			return err
		}
	}
	g.SetLastDelivered(last, limitEntriesRead(c, s, read))
	c.W.OK()
	return g.Save()
}

func cmdXGroupDestroy(c *commands.Call) error {
	s, g, err := openGroup(c, c.Args[2], c.Args[3])
	if err != nil {
		return err
	}
	if !s.Exists() {
		return c.Fail(errNoStream)
	}
	if g == nil {
		c.W.Int(0)
		return nil
	}
	if err := g.Remove(); err != nil {
		return err
	}
	c.W.Int(1)
	s.Touch() // wake blocked consumers so that they see the group is gone
	defer c.Txn.MarkCut(c.Args[2])
	return s.Save()
}

func cmdXGroupCreateConsumer(c *commands.Call) error {
	_, g, err := openXGroupTarget(c)
	if err != nil {
		return err
	}
	if err := checkConsumerName(c, c.Args[4]); err != nil {
		return err
	}
	consumer, err := g.Consumer(c.Args[4])
	if err != nil || consumer != nil {
		c.W.Int(0)
		return err
	}
	if _, err := g.NewConsumer(c.Args[4], c.NowMs); err != nil {
		return err
	}
	c.W.Int(1)
	return g.Save()
}

func cmdXGroupDelConsumer(c *commands.Call) error {
	s, g, err := openXGroupTarget(c)
	if err != nil {
		return err
	}
	if err := checkConsumerName(c, c.Args[4]); err != nil {
		return err
	}
	consumer, err := g.Consumer(c.Args[4])
	if err != nil || consumer == nil {
		c.W.Int(0)
		return err
	}
	c.W.Int(int64(consumer.Pending))
	hasJobs := consumer.Pending > 0
	if err := g.RemoveConsumer(consumer); err != nil {
		return err
	}
	if err := g.Save(); err != nil || !hasJobs {
		return err
	}
	s.Touch() // the note of a loss needs the meta row
	defer c.Txn.MarkCut(c.Args[2])
	return s.Save()
}

func cmdXAck(c *commands.Call) error {
	_, g, err := openGroup(c, c.Args[1], c.Args[2])
	if err != nil {
		return err
	}
	if g == nil {
		c.W.Int(0)
		return nil
	}
	ids, err := streamIDs(c, c.Args[3:])
	if err != nil {
		return err
	}
	n := int64(0)
	for _, id := range ids {
		ok, err := g.Ack(id)
		if err != nil {
			return err
		}
		if ok {
			n++
		}
	}
	c.W.Int(n)
	return g.Save()
}

func cmdXPending(c *commands.Call) error {
	if len(c.Args) == 3 {
		return pendingSummary(c)
	}
	if len(c.Args) < 6 || len(c.Args) > 9 {
		return c.Fail(commands.SyntaxError)
	}
	at, idle := 3, int64(0)
	var err error
	if c.ArgIs(3, "idle") {
		if idle, err = c.IntArg(4); err != nil {
			return err
		}
		if len(c.Args) < 8 {
			return c.Fail(commands.SyntaxError)
		}
		at = 5
	}
	count, err := c.IntArg(at + 2)
	if err != nil {
		return err
	}
	from, err := rangeStart(c, at)
	if err != nil {
		return err
	}
	to, err := rangeEnd(c, at+1)
	if err != nil {
		return err
	}
	_, g, err := openGroup(c, c.Args[1], c.Args[2])
	if err != nil {
		return err
	}
	if g == nil {
		return failNoGroup(c, c.Args[1], c.Args[2])
	}
	var consumer *collection.Consumer
	if at+3 < len(c.Args) {
		if consumer, err = g.Consumer(c.Args[at+3]); err != nil {
			return err
		}
		if consumer == nil {
			c.W.Array(0)
			return nil
		}
	}
	var list []collection.PendingEntry
	if count > 0 {
		if err := g.EachPending(consumer, from, to, func(p collection.PendingEntry) bool {
			if idle == 0 || c.NowMs-p.DeliveredAt >= idle {
				list = append(list, p)
			}
			return int64(len(list)) != count
		}); err != nil {
			return err
		}
	}
	c.W.Array(len(list))
	for _, p := range list {
		owner, err := g.ConsumerByNumber(p.Consumer)
		if err != nil {
			return err
		}
		c.W.Array(4)
		replyID(c, p.ID)
		if owner.HoldsReleased() {
			c.W.BulkString("")
			c.W.Int(-1)
		} else {
			c.W.Bulk(owner.Name)
			c.W.Int(max(c.NowMs-p.DeliveredAt, 0))
		}
		c.W.Int(int64(p.Deliveries))
	}
	return nil
}

// pendingSummary implements XPENDING without a range.
func pendingSummary(c *commands.Call) error {
	_, g, err := openGroup(c, c.Args[1], c.Args[2])
	if err != nil {
		return err
	}
	if g == nil {
		return failNoGroup(c, c.Args[1], c.Args[2])
	}
	c.W.Array(4)
	c.W.Int(int64(g.Pending))
	if g.Pending == 0 {
		c.W.Null()
		c.W.Null()
		c.W.NullArray()
		return nil
	}
	first, last, err := g.PendingBounds()
	if err != nil {
		return err
	}
	replyID(c, first)
	replyID(c, last)
	at, n := c.W.Len(), 0
	err = eachConsumer(g, func(consumer *collection.Consumer) error {
		if consumer.Pending > 0 {
			n++
			c.W.Array(2)
			c.W.Bulk(consumer.Name)
			c.W.BulkInt(int64(consumer.Pending))
		}
		return nil
	})
	c.W.InsertArray(at, n)
	return err
}
