package stream

import (
	"repld/internal/collection"
	"repld/internal/redis/commands"
)

// openXInfoTarget opens the stream that a subcommand of XINFO describes.
func openXInfoTarget(c *commands.Call) (*collection.Stream, error) {
	s, err := c.OpenStream(c.Args[2])
	if err != nil {
		return nil, err
	}
	c.CountHitOrMiss(s.Exists())
	if !s.Exists() {
		return nil, c.Fail(commands.ErrNoKey)
	}
	return s, nil
}

// entriesPerNode is how many entries Redis stores in one node of its radix tree.
const entriesPerNode = 100

func cmdXInfoStream(c *commands.Call) error {
	s, err := openXInfoTarget(c)
	if err != nil {
		return err
	}
	full, count := len(c.Args) > 3, int64(10)
	if full {
		if n := len(c.Args); n != 4 && n != 6 || !c.ArgIs(3, "full") || n == 6 && !c.ArgIs(4, "count") {
			return c.FailSubArity()
		}
		if len(c.Args) == 6 {
			v, err := c.IntArg(5)
			if err != nil {
				return err
			}
			if count = v; v < 0 {
				count = 10
			}
		}
	}
	fields := 10
	if full {
		fields = 9
	}
	c.W.Map(fields)
	nodes := int64(s.Len()+entriesPerNode-1) / entriesPerNode
	writeIntField(c, "length", int64(s.Len()))
	writeIntField(c, "radix-tree-keys", nodes)
	writeIntField(c, "radix-tree-nodes", nodes+1)
	writeIDField(c, "last-generated-id", s.Last)
	writeIDField(c, "max-deleted-entry-id", s.Deleted)
	writeIntField(c, "entries-added", int64(s.Added))
	writeIDField(c, "recorded-first-entry-id", s.First)
	if full {
		return writeFullInfo(c, s, count)
	}
	groups := int64(0)
	if err := s.Groups(func(*collection.Group) error { groups++; return nil }); err != nil {
		return err
	}
	writeIntField(c, "groups", groups)
	for _, end := range [...]struct {
		name    string
		reverse bool
	}{{"first-entry", false}, {"last-entry", true}} {
		c.W.BulkString(end.name)
		if s.Len() == 0 {
			c.W.Null()
			continue
		}
		if err := s.Range(collection.StreamID{}, collection.LastStreamID, end.reverse, func(id collection.StreamID, entry []byte) bool { replyEntry(c, id, entry); return false }); err != nil {
			return err
		}
	}
	return nil
}

func writeIntField(c *commands.Call, name string, v int64) {
	c.W.BulkString(name)
	c.W.Int(v)
}

func writeIDField(c *commands.Call, name string, id collection.StreamID) {
	c.W.BulkString(name)
	replyID(c, id)
}

// writeGroupLag writes the entries-read and lag fields of a consumer group.
func writeGroupLag(c *commands.Call, s *collection.Stream, g *collection.Group) {
	c.W.BulkString("entries-read")
	intOrNull(c, g.Read)
	c.W.BulkString("lag")
	if lag, known := groupLag(c, s, g); known {
		c.W.Int(lag)
	} else {
		c.W.Null()
	}
}

// beginConsumer starts the description of a consumer that has n fields in Redis 7.0. It reports
// whether the field for Consumer.Active, which Redis 7.2 added, must be written too.
func beginConsumer(c *commands.Call, consumer *collection.Consumer, n int) (withActive bool) {
	if withActive = !c.Redis70Streams(); withActive {
		n++
	}
	c.W.Map(n)
	c.W.BulkString("name")
	c.W.Bulk(consumer.Name)
	return withActive
}

func intOrNull(c *commands.Call, v int64) {
	if v < 0 {
		c.W.Null()
		return
	}
	c.W.Int(v)
}

func cmdXInfoGroups(c *commands.Call) error {
	s, err := openXInfoTarget(c)
	if err != nil {
		return err
	}
	at, n := c.W.Len(), 0
	err = s.Groups(func(g *collection.Group) error {
		n++
		consumers := int64(0)
		if err := eachConsumer(g, func(*collection.Consumer) error { consumers++; return nil }); err != nil {
			return err
		}
		c.W.Map(6)
		c.W.BulkString("name")
		c.W.Bulk(g.Name)
		writeIntField(c, "consumers", consumers)
		writeIntField(c, "pending", int64(g.Pending))
		writeIDField(c, "last-delivered-id", g.Last)
		writeGroupLag(c, s, g)
		return nil
	})
	c.W.InsertArray(at, n)
	return err
}

func cmdXInfoConsumers(c *commands.Call) error {
	s, err := openXInfoTarget(c)
	if err != nil {
		return err
	}
	g, err := s.Group(c.Args[3])
	if err != nil {
		return err
	}
	if g == nil {
		return failNoGroupOf(c, c.Args[2], c.Args[3])
	}
	at, n := c.W.Len(), 0
	err = eachConsumer(g, func(consumer *collection.Consumer) error {
		n++
		withActive := beginConsumer(c, consumer, 3)
		writeIntField(c, "pending", int64(consumer.Pending))
		writeIntField(c, "idle", max(c.NowMs-consumer.Seen, 0))
		if withActive {
			inactive := int64(-1)
			if consumer.Active >= 0 {
				inactive = max(c.NowMs-consumer.Active, 0)
			}
			writeIntField(c, "inactive", inactive)
		}
		return nil
	})
	c.W.InsertArray(at, n)
	return err
}

// writeFullInfo writes the rest of the XINFO STREAM FULL reply, with at most count entries in each
// list. A count of 0 means no limit.
func writeFullInfo(c *commands.Call, s *collection.Stream, count int64) error {
	c.W.BulkString("entries")
	if _, err := replyEntries(c, s, collection.StreamID{}, collection.LastStreamID, false, count); err != nil {
		return err
	}
	c.W.BulkString("groups")
	at, n := c.W.Len(), 0
	err := s.Groups(func(g *collection.Group) error {
		n++
		c.W.Map(7)
		c.W.BulkString("name")
		c.W.Bulk(g.Name)
		writeIDField(c, "last-delivered-id", g.Last)
		writeGroupLag(c, s, g)
		writeIntField(c, "pel-count", int64(g.Pending))
		if err := writePendingList(c, g, nil, count); err != nil {
			return err
		}
		c.W.BulkString("consumers")
		at, n := c.W.Len(), 0
		err := eachConsumer(g, func(consumer *collection.Consumer) error {
			n++
			withActive := beginConsumer(c, consumer, 4)
			writeIntField(c, "seen-time", consumer.Seen)
			if withActive {
				writeIntField(c, "active-time", consumer.Active)
			}
			writeIntField(c, "pel-count", int64(consumer.Pending))
			return writePendingList(c, g, consumer, count)
		})
		c.W.InsertArray(at, n)
		return err
	})
	c.W.InsertArray(at, n)
	return err
}

// writePendingList writes the pending entries of a consumer. If consumer is nil, it writes those of
// the whole group, each with its owner.
func writePendingList(c *commands.Call, g *collection.Group, consumer *collection.Consumer, count int64) error {
	var list []collection.PendingEntry
	if err := g.EachPending(consumer, collection.StreamID{}, collection.LastStreamID, func(p collection.PendingEntry) bool {
		list = append(list, p)
		return int64(len(list)) != count
	}); err != nil {
		return err
	}
	c.W.BulkString("pending")
	c.W.Array(len(list))
	for _, p := range list {
		if consumer != nil {
			c.W.Array(3)
			replyID(c, p.ID)
		} else {
			owner, err := g.ConsumerByNumber(p.Consumer)
			if err != nil {
				return err
			}
			c.W.Array(4)
			replyID(c, p.ID)
			if owner.HoldsReleased() {
				c.W.BulkString("")
				p.DeliveredAt = 0
			} else {
				c.W.Bulk(owner.Name)
			}
		}
		c.W.Int(p.DeliveredAt)
		c.W.Int(int64(p.Deliveries))
	}
	return nil
}
