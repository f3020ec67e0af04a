package stream

import (
	"math"
	"time"

	"repld/internal/redis/commands"

	"repld/internal/collection"
)

// readArgs holds the parsed arguments of XREAD and XREADGROUP.
type readArgs struct {
	group, consumer []byte
	count           int64 // 0 means no limit
	block           bool
	timeout         time.Duration
	noAck           bool
	firstKey        int // index of the first key; the keys are followed by one ID each
	streams         int
}

func parseReadArgs(c *commands.Call) (r readArgs, err error) {
	inGroup := c.Cmd.Name == "xreadgroup"
	for i := 1; i < len(c.Args) && r.firstKey == 0; i++ {
		more := len(c.Args) - 1 - i
		switch {
		case c.ArgIs(i, "block") && more > 0:
			i++
			if r.timeout, err = millisArg(c, i); err != nil {
				return r, err
			}
			r.block = true
		case c.ArgIs(i, "count") && more > 0:
			i++
			if r.count, err = c.IntArg(i); err != nil {
				return r, err
			}
			r.count = max(r.count, 0)
		case c.ArgIs(i, "streams") && more > 0:
			r.firstKey, r.streams = i+1, more/2
			if more%2 != 0 {
				return r, c.Fail("ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.")
			}
		case c.ArgIs(i, "group") && more >= 2:
			if !inGroup {
				return r, c.Fail("ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead.")
			}
			r.group, r.consumer = c.Args[i+1], c.Args[i+2]
			i += 2
		case c.ArgIs(i, "noack"):
			if !inGroup {
				return r, c.Fail("ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead.")
			}
			r.noAck = true
		default:
			return r, c.Fail(commands.SyntaxError)
		}
	}
	switch {
	case r.firstKey == 0:
		return r, c.Fail(commands.SyntaxError)
	case inGroup && r.group == nil:
		return r, c.Fail("ERR Missing GROUP option for XREADGROUP")
	}
	return r, nil
}

// replyStreams writes the key of each stream, followed by the entries that read finds in it. If
// there are none at all and BLOCK was given, the command blocks.
func replyStreams(c *commands.Call, r *readArgs, read func(i int) (bool, error)) error {
	at, n := c.W.Len(), 0
	for i := range r.streams {
		if !c.MayConsume(c.Args[r.firstKey+i]) {
			continue
		}
		from := c.W.Len()
		if c.W.Proto() == 2 {
			c.W.Array(2)
		}
		c.W.Bulk(c.Args[r.firstKey+i])
		found, err := read(i)
		if err != nil {
			return err
		}
		if found {
			n++
		} else {
			c.W.Truncate(from)
		}
	}
	if n > 0 {
		c.W.InsertMap(at, n)
		return nil
	}
	if !r.block {
		c.W.NullArray()
		return nil
	}
	return c.BlockOnKeys(commands.BlockRequest{Keys: c.Args[r.firstKey : r.firstKey+r.streams], Timeout: r.timeout, OnTimeout: c.W.NullArray})
}

func cmdXRead(c *commands.Call) error {
	r, err := parseReadArgs(c)
	if err != nil {
		return err
	}
	after := make([]collection.StreamID, r.streams)
	for i := range after {
		arg := r.firstKey + r.streams + i
		s, err := c.OpenStreamSource(c.Args[arg-r.streams])
		if err != nil {
			return err
		}
		switch string(c.Args[arg]) {
		case "$":
			after[i] = s.Last
			// Resolve $ once, so that retries while blocked use the same ID.
			c.Args[arg] = s.Last.AppendText(nil)
		case "+": // resolved again on each retry while blocked
			if after[i], err = idBeforeLastEntry(s); err != nil {
				return err
			}
		case ">":
			return c.Fail("ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.")
		default:
			if after[i], err = streamID(c, arg, 0); err != nil {
				return err
			}
		}
	}
	return replyStreams(c, &r, func(i int) (bool, error) {
		s, err := c.OpenStreamSource(c.Args[r.firstKey+i])
		if err != nil {
			return false, err
		}
		from, ok := after[i].Next()
		if !ok {
			return false, nil
		}
		n, err := replyEntries(c, s, from, collection.LastStreamID, false, r.count)
		return n > 0, err
	})
}

// idBeforeLastEntry returns the ID just before the last entry of s, or 0-0 if s is empty.
func idBeforeLastEntry(s *collection.Stream) (before collection.StreamID, err error) {
	err = s.Range(collection.StreamID{}, collection.LastStreamID, true, func(id collection.StreamID, _ []byte) bool {
		before, _ = id.Previous() // no entry has the id 0-0
		return false
	})
	return before, err
}

// groupReadStart is a parsed ID argument of XREADGROUP. ">" requests new entries. Any other ID
// requests the consumer's pending entries after that ID.
type groupReadStart struct {
	after   collection.StreamID
	history bool
}

func cmdXReadGroup(c *commands.Call) error {
	r, err := parseReadArgs(c)
	if err != nil {
		return err
	}
	reads := make([]groupReadStart, r.streams)
	for i := range reads { // validate all arguments before changing anything
		arg := r.firstKey + r.streams + i
		key := c.Args[arg-r.streams]
		if !c.MayConsume(key) {
			continue
		}
		s, err := c.OpenStreamSource(key)
		if err != nil {
			return err
		}
		g, err := s.Group(r.group)
		if err != nil {
			return err
		}
		if g == nil {
			return c.Fail(noGroupError(c, s, key, r.group))
		}
		switch id := string(c.Args[arg]); id {
		case "$", "+":
			return c.Fail("ERR The " + id + " ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages. The " + id + " ID would just return an empty result set.")
		case ">":
		default:
			reads[i].history = true
			if reads[i].after, err = streamID(c, arg, 0); err != nil {
				return err
			}
		}
	}
	return replyStreams(c, &r, func(i int) (bool, error) {
		s, err := c.OpenStreamSource(c.Args[r.firstKey+i])
		if err != nil {
			return false, err
		}
		g, err := s.Group(r.group)
		if err != nil {
			return false, err
		}
		found := reads[i].history
		if found {
			err = redeliverPending(c, s, g, &r, reads[i].after)
		} else {
			found, err = deliverNew(c, s, g, &r)
		}
		if err != nil {
			return false, err
		}
		return found, g.Save()
	})
}

// noGroupError returns the error text for a group that does not exist or was deleted while the
// command was blocked.
func noGroupError(c *commands.Call, s *collection.Stream, key, group []byte) string {
	switch {
	case !c.Blocked:
		return "NOGROUP No such key '" + commands.CString(key) + "' or consumer group '" + commands.CString(group) + "' in XREADGROUP with GROUP option"
	case s.Exists():
		return "NOGROUP the consumer group this client was blocked on no longer exists"
	}
	return "UNBLOCKED the stream key no longer exists"
}

// touchConsumer returns the named consumer, creating it if necessary, and updates its last-seen
// time.
func touchConsumer(c *commands.Call, g *collection.Group, name []byte) (*collection.Consumer, error) {
	consumer, err := g.Consumer(name)
	if err != nil {
		return nil, err
	}
	if consumer == nil {
		consumer, err = g.NewConsumer(name, c.NowMs)
		return consumer, c.MapWriteError(err)
	}
	consumer.MarkSeen(c.NowMs)
	return consumer, nil
}

// redeliverPending replies with the consumer's pending entries and counts another delivery of each.
// A deleted entry has null in place of its fields.
func redeliverPending(c *commands.Call, s *collection.Stream, g *collection.Group, r *readArgs, after collection.StreamID) error {
	consumer, err := touchConsumer(c, g, r.consumer)
	if err != nil {
		return err
	}
	from, ok := after.Next()
	if !ok {
		c.W.Array(0)
		return nil
	}
	var list []collection.PendingEntry
	if err := g.EachPending(consumer, from, collection.LastStreamID, func(p collection.PendingEntry) bool {
		list = append(list, p)
		return int64(len(list)) != r.count
	}); err != nil {
		return err
	}
	c.W.Array(len(list))
	for _, p := range list {
		entry, ok, err := s.Entry(p.ID)
		if err != nil {
			return err
		}
		if !ok {
			c.W.Array(2)
			replyID(c, p.ID)
			c.W.NullArray()
			continue
		}
		replyEntry(c, p.ID, entry)
		p.DeliveredAt = c.NowMs
		p.Deliveries++
		if err := g.AssignPending(consumer, p); err != nil {
			return err
		}
	}
	return nil
}

// deliverNew assigns the group's undelivered entries to the consumer and replies with them. If
// there are none, it changes no state, because many clients poll.
func deliverNew(c *commands.Call, s *collection.Stream, g *collection.Group, r *readArgs) (bool, error) {
	from, ok := g.Last.Next()
	if !ok {
		return false, nil
	}
	var given []collection.StreamID
	at := c.W.Len()
	if err := s.Range(from, collection.LastStreamID, false, func(id collection.StreamID, entry []byte) bool {
		replyEntry(c, id, entry)
		given = append(given, id)
		return int64(len(given)) != r.count && !c.W.Overflow()
	}); err != nil || len(given) == 0 {
		return false, err
	}
	c.W.InsertArray(at, len(given))
	consumer, err := touchConsumer(c, g, r.consumer)
	if err != nil {
		return false, err
	}
	for _, id := range given {
		read := s.EntriesAddedThrough(id)
		if g.Read >= 0 && !s.MayHaveGaps(id) {
			read = g.Read + 1
		} else if s.Added == 0 {
			read = g.Read
		}
		g.SetLastDelivered(id, read)
		if r.noAck {
			continue
		}
		if err := g.AssignPending(consumer, collection.PendingEntry{ID: id, DeliveredAt: c.NowMs, Deliveries: 1}); err != nil {
			return false, err
		}
	}
	return true, nil
}

// millisArg parses argument i as a timeout in milliseconds.
func millisArg(c *commands.Call, i int) (time.Duration, error) {
	v, err := c.IntArgOrFail(i, "ERR timeout is not an integer or out of range")
	switch {
	case err != nil:
		return 0, err
	case v < 0:
		return 0, c.Fail("ERR timeout is negative")
	}
	return time.Duration(min(v, math.MaxInt64/2/int64(time.Millisecond))) * time.Millisecond, nil
}
