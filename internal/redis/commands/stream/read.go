package stream

import (
	"fmt"
	"time"

	"repld/internal/collection"
	"repld/internal/redis/commands"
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

	claim   bool  // pending entries are taken too, once they have been idle for minIdle
	minIdle int64 // milliseconds
	retryMs int64 // with claim, when to look again if the command blocks
}

// isFull reports whether the reply for a stream must end after n entries.
func (r *readArgs) isFull(c *commands.Call, n int) bool {
	return r.count > 0 && int64(n) >= r.count || c.W.Overflow()
}

func parseReadArgs(c *commands.Call) (r readArgs, err error) {
	inGroup := c.Cmd.Name == "xreadgroup"
	for i := 1; i < len(c.Args) && r.firstKey == 0; i++ {
		more := len(c.Args) - 1 - i
		switch {
		case c.ArgIs(i, "block") && more > 0:
			i++
			if r.timeout, err = c.MillisArg(i); err != nil {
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
		case c.ArgIs(i, "claim") && more > 0:
			i++
			if err := r.parseClaim(c, i); err != nil {
				return r, err
			}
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
	return r, checkConsumerName(c, r.consumer)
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
	blocked := *r // a copy, so that only a command that blocks allocates it
	kind := func(i int) string { return blocked.waitKind(c, i) }
	return c.BlockOnKeys(commands.BlockRequest{Keys: c.Args[r.firstKey : r.firstKey+r.streams], Timeout: r.timeout, Kind: kind,
		RetryAfter: time.Duration(r.retryMs) * time.Millisecond, OnTimeout: c.W.NullArray})
}

// waitKind returns what the command waits for on stream i. If a stream has nothing for one reader,
// it has nothing for the others that read from the same ID, or in the same group with the same
// CLAIM.
func (r *readArgs) waitKind(c *commands.Call, i int) string {
	switch {
	case r.claim:
		return fmt.Sprintf("claim %d %s", r.minIdle, r.group)
	case r.group != nil:
		return "group " + string(r.group)
	}
	return "after " + string(c.Args[r.firstKey+r.streams+i])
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
		open := c.OpenStream // also a blocked command fails on a key of another type
		if c.Redis70Streams() {
			open = c.OpenStreamSource
		}
		s, err := open(key)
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
	case !c.Blocked || !c.Redis70Streams():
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
		return consumer, err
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
		p.Deliveries = min(p.Deliveries+1, maxDeliveries)
		if err := g.AssignPending(consumer, p); err != nil {
			return err
		}
	}
	return nil
}

// attemptIntervalMs is the minimum time between records of attempts that deliver nothing. Many
// clients poll, and each record is replicated and retries the commands blocked on the stream.
const attemptIntervalMs = 10_000

// recordAttempt creates a consumer or marks it as seen, even if it receives nothing. Redis does so
// since 7.2. The retries of a blocked command do not count.
func recordAttempt(c *commands.Call, g *collection.Group, name []byte) error {
	if c.Redis70Streams() || c.Blocked {
		return nil
	}
	consumer, err := g.Consumer(name)
	if err == nil && (consumer == nil || c.NowMs-consumer.Seen >= attemptIntervalMs) {
		_, err = touchConsumer(c, g, name)
	}
	return err
}

// deliverNew replies with the entries that CLAIM takes, followed by the group's undelivered
// entries, and assigns them to the consumer.
func deliverNew(c *commands.Call, s *collection.Stream, g *collection.Group, r *readArgs) (found bool, err error) {
	assign := make([]collection.PendingEntry, 0, 16) // on the stack
	at := c.W.Len()
	if r.claim {
		if assign, err = replyIdleEntries(c, s, g, r); err != nil {
			return false, err
		}
	}
	n := len(assign)
	if from, ok := g.Last.Next(); ok && !r.isFull(c, n) {
		if err := s.Range(from, collection.LastStreamID, false, func(id collection.StreamID, entry []byte) bool {
			p := collection.PendingEntry{ID: id, DeliveredAt: c.NowMs}
			if r.claim {
				replyClaimedEntry(c, p, entry)
			} else {
				replyEntry(c, id, entry)
			}
			if !r.noAck {
				assign = append(assign, p)
			}
			g.SetLastDelivered(id, entriesReadThrough(c, s, g, id))
			n++
			return !r.isFull(c, n)
		}); err != nil {
			return false, err
		}
	}
	if n == 0 {
		return false, recordAttempt(c, g, r.consumer)
	}
	c.W.InsertArray(at, n)
	return true, assignDelivered(c, g, r.consumer, assign)
}

// assignDelivered counts a delivery of each entry and makes it pending for the named consumer.
func assignDelivered(c *commands.Call, g *collection.Group, name []byte, entries []collection.PendingEntry) error {
	consumer, err := touchConsumer(c, g, name)
	if err != nil {
		return err
	}
	for _, p := range entries {
		p.DeliveredAt, p.Deliveries = c.NowMs, min(p.Deliveries+1, maxDeliveries)
		consumer.MarkActive(c.NowMs)
		if err := g.AssignPending(consumer, p); err != nil {
			return err
		}
	}
	return nil
}

// WriteLastIDs replies with the ID that "$" stands for in each of the keys that c has as arguments.
func WriteLastIDs(c *commands.Call) error {
	var ids [][]byte
	for _, key := range c.Args[1:] {
		s, err := c.OpenStreamSource(key)
		if err != nil {
			return err
		}
		ids = append(ids, s.Last.AppendText(nil))
	}
	c.Counts.Discard() // the XREAD that follows counts
	c.W.Array(len(ids))
	for _, id := range ids {
		c.W.Bulk(id)
	}
	return nil
}
