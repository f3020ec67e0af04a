package stream

import (
	"math"
	"slices"

	"repld/internal/collection"
	"repld/internal/redis/commands"
	"repld/internal/redis/resp"
)

// claimArgs holds the options of XCLAIM and XAUTOCLAIM.
type claimArgs struct {
	minIdle       int64 // entries delivered within this many milliseconds are not claimed
	deliveryTime  int64 // the delivery time to record
	deliveryCount int64 // the delivery count to record; -1 increments it
	force         bool  // also claim entries that are not pending
	justID        bool
	last          collection.StreamID
}

// idleArg parses argument 4, min-idle-time.
func idleArg(c *commands.Call) (int64, error) {
	v, ok := resp.ParseInt(c.Args[4])
	if !ok {
		name := "XCLAIM"
		if c.Cmd.Name == "xautoclaim" {
			name = "XAUTOCLAIM"
		}
		return 0, c.Fail("ERR Invalid min-idle-time argument for " + name)
	}
	return max(v, 0), nil
}

// claimOptions parses the options after the IDs of XCLAIM.
func claimOptions(c *commands.Call, from int) (o claimArgs, err error) {
	o.deliveryTime, o.deliveryCount = c.NowMs, -1
	for i := from; i < len(c.Args); i++ {
		more := i+1 < len(c.Args)
		switch {
		case c.ArgIs(i, "force"):
			o.force = true
		case c.ArgIs(i, "justid"):
			o.justID = true
		case c.ArgIs(i, "idle") && more:
			i++
			var idle int64
			idle, err = c.IntArgOrFail(i, "ERR Invalid IDLE option argument for XCLAIM")
			o.deliveryTime = c.NowMs - idle
		case c.ArgIs(i, "time") && more:
			i++
			o.deliveryTime, err = c.IntArgOrFail(i, "ERR Invalid TIME option argument for XCLAIM")
		case c.ArgIs(i, "retrycount") && more:
			i++
			o.deliveryCount, err = c.IntArgOrFail(i, "ERR Invalid RETRYCOUNT option argument for XCLAIM")
		case c.ArgIs(i, "lastid") && more:
			i++
			o.last, err = streamID(c, i, 0)
		default:
			err = c.Fail("ERR Unrecognized XCLAIM option '" + commands.CString(c.Args[i]) + "'")
		}
		if err != nil {
			return o, err
		}
	}
	if o.deliveryTime < 0 || o.deliveryTime > c.NowMs {
		o.deliveryTime = c.NowMs
	}
	return o, nil
}

func cmdXClaim(c *commands.Call) error {
	s, g, err := openGroup(c, c.Args[1], c.Args[2])
	if err != nil {
		return err
	}
	if g == nil {
		return failNoGroup(c, c.Args[1], c.Args[2])
	}
	idle, err := idleArg(c)
	if err != nil {
		return err
	}
	var ids []collection.StreamID
	for i := 5; i < len(c.Args); i++ {
		id, seq, ok := parseStreamID(c.Args[i], 0)
		if !ok || !seq {
			break
		}
		ids = append(ids, id)
	}
	o, err := claimOptions(c, 5+len(ids))
	if err != nil {
		return err
	}
	o.minIdle = idle
	if err := checkConsumerName(c, c.Args[3]); err != nil {
		return err
	}
	if err := recordAttempt(c, g, c.Args[3]); err != nil {
		return err
	}
	if o.last.Compare(g.Last) > 0 {
		g.SetLastDelivered(o.last, g.Read)
	}
	at, n := c.W.Len(), 0
	for _, id := range ids {
		p, pending, err := g.LookupPending(id)
		if err != nil {
			return err
		}
		if !pending && !o.force {
			continue
		}
		claimed, _, err := claimOne(c, s, g, id, p, pending, &o)
		if err != nil {
			return err
		}
		if claimed {
			n++
		}
	}
	c.W.InsertArray(at, n)
	return g.Save()
}

// claimOne assigns one entry to the consumer named by argument 3 and writes it to the reply. If the
// entry was deleted from the stream, it is removed from the pending list instead.
func claimOne(c *commands.Call, s *collection.Stream, g *collection.Group, id collection.StreamID, p collection.PendingEntry, pending bool, o *claimArgs) (claimed, gone bool, err error) {
	entry, ok, err := s.Entry(id)
	if err != nil {
		return false, false, err
	}
	entry = slices.Clone(entry) // the reads below would invalidate it
	if !ok {
		gone, err = g.Ack(id)
		return false, gone, err
	}
	if pending && o.minIdle > 0 && c.NowMs-p.DeliveredAt < o.minIdle {
		return false, false, nil
	}
	consumer, err := touchConsumer(c, g, c.Args[3])
	if err != nil {
		return false, false, err
	}
	if !pending {
		p = collection.PendingEntry{ID: id, Deliveries: 1}
	}
	p.DeliveredAt = o.deliveryTime
	if o.deliveryCount >= 0 {
		p.Deliveries = uint64(o.deliveryCount)
	} else if !o.justID {
		p.Deliveries = min(p.Deliveries+1, maxDeliveries)
	}
	if o.justID {
		replyID(c, id)
	} else {
		replyEntry(c, id, entry)
	}
	if c.W.Overflow() {
		return false, false, c.OutputLimitError()
	}
	consumer.MarkActive(c.NowMs)
	return true, false, g.AssignPending(consumer, p)
}

// claimAttempts is how many entries XAUTOCLAIM examines for each entry that it may return.
const claimAttempts = 10

func cmdXAutoClaim(c *commands.Call) error {
	idle, err := idleArg(c)
	if err != nil {
		return err
	}
	from, err := rangeStart(c, 5)
	if err != nil {
		return err
	}
	o, count := claimArgs{minIdle: idle, deliveryTime: c.NowMs, deliveryCount: -1}, int64(100)
	for i := 6; i < len(c.Args); i++ {
		switch {
		case c.ArgIs(i, "count") && i+1 < len(c.Args):
			i++
			if count, err = c.IntArgOrFail(i, "ERR COUNT must be > 0"); err != nil {
				return err
			}
			if count < 1 || count > math.MaxInt64/16 {
				return c.Fail("ERR COUNT must be > 0")
			}
		case c.ArgIs(i, "justid"):
			o.justID = true
		default:
			return c.Fail(commands.SyntaxError)
		}
	}
	s, g, err := openGroup(c, c.Args[1], c.Args[2])
	if err != nil {
		return err
	}
	if g == nil {
		return failNoGroup(c, c.Args[1], c.Args[2])
	}
	if err := checkConsumerName(c, c.Args[3]); err != nil {
		return err
	}
	if err := recordAttempt(c, g, c.Args[3]); err != nil {
		return err
	}
	var list []collection.PendingEntry
	var next collection.StreamID
	looked, found := int64(0), int64(0)
	if err := g.EachPending(nil, from, collection.LastStreamID, func(p collection.PendingEntry) bool {
		if found == count || looked/claimAttempts == count {
			next = p.ID
			return false
		}
		looked++
		if idle == 0 || c.NowMs-p.DeliveredAt >= idle {
			found++
			list = append(list, p)
			return true
		}
		var ok bool
		if _, ok, err = s.Entry(p.ID); !ok {
			found++
			list = append(list, p)
		}
		return err == nil
	}); err != nil {
		return err
	}
	if err != nil {
		return err
	}
	c.W.Array(3)
	replyID(c, next)
	at, n := c.W.Len(), 0
	var deleted []collection.StreamID
	for _, p := range list {
		claimed, gone, err := claimOne(c, s, g, p.ID, p, true, &o)
		if err != nil {
			return err
		}
		if claimed {
			n++
		}
		if gone {
			deleted = append(deleted, p.ID)
		}
	}
	c.W.InsertArray(at, n)
	c.W.Array(len(deleted))
	for _, id := range deleted {
		replyID(c, id)
	}
	return g.Save()
}
