package streams

import (
	"math"
	"slices"

	"repld/internal/redis/commands"

	"repld/internal/collection"
	"repld/internal/redis/resp"
)

// claimArgs holds the options of XCLAIM and XAUTOCLAIM.
type claim struct {
	idle   int64 // entries delivered within this many milliseconds are not claimed
	at     int64 // the delivery time to record
	times  int64 // the delivery count to record; -1 increments it
	force  bool  // also claim entries that are not pending
	justID bool
	last   collection.StreamID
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
func claimOptions(c *commands.Call, from int) (o claim, err error) {
	o.at, o.times = c.NowMs, -1
	for i := from; i < len(c.Args); i++ {
		more := i+1 < len(c.Args)
		switch {
		case c.Is(i, "force"):
			o.force = true
		case c.Is(i, "justid"):
			o.justID = true
		case c.Is(i, "idle") && more:
			i++
			var idle int64
			idle, err = c.IntOr(i, "ERR Invalid IDLE option argument for XCLAIM")
			o.at = c.NowMs - idle
		case c.Is(i, "time") && more:
			i++
			o.at, err = c.IntOr(i, "ERR Invalid TIME option argument for XCLAIM")
		case c.Is(i, "retrycount") && more:
			i++
			o.times, err = c.IntOr(i, "ERR Invalid RETRYCOUNT option argument for XCLAIM")
		case c.Is(i, "lastid") && more:
			i++
			o.last, err = streamID(c, i, 0)
		default:
			err = c.Fail("ERR Unrecognized XCLAIM option '" + commands.Text(c.Args[i]) + "'")
		}
		if err != nil {
			return o, err
		}
	}
	if o.at < 0 || o.at > c.NowMs {
		o.at = c.NowMs
	}
	return o, nil
}

func cmdXClaim(c *commands.Call) error {
	s, g, err := streamGroup(c, c.Args[1], c.Args[2])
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
	o.idle = idle
	if o.last.Compare(g.Last) > 0 {
		g.Advance(o.last, g.Read)
	}
	at, n := c.W.Len(), 0
	for _, id := range ids {
		p, pending, err := g.Lookup(id)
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
func claimOne(c *commands.Call, s *collection.Stream, g *collection.Group, id collection.StreamID, p collection.Pending, pending bool, o *claim) (claimed, gone bool, err error) {
	entry, ok, err := s.Entry(id)
	if err != nil {
		return false, false, err
	}
	entry = slices.Clone(entry) // the reads below would invalidate it
	if !ok {
		gone, err = g.Confirm(id)
		return false, gone, err
	}
	if pending && o.idle > 0 && c.NowMs-p.At < o.idle {
		return false, false, nil
	}
	consumer, err := consumer(c, g, c.Args[3])
	if err != nil {
		return false, false, err
	}
	if !pending {
		p = collection.Pending{ID: id, Times: 1}
	}
	p.At = o.at
	if o.times >= 0 {
		p.Times = uint64(o.times)
	} else if !o.justID {
		p.Times++
	}
	if o.justID {
		answerID(c, id)
	} else {
		answerEntry(c, id, entry)
	}
	return true, false, g.Give(consumer, p)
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
	o, count := claim{idle: idle, at: c.NowMs, times: -1}, int64(100)
	for i := 6; i < len(c.Args); i++ {
		switch {
		case c.Is(i, "count") && i+1 < len(c.Args):
			i++
			if count, err = c.IntOr(i, "ERR COUNT must be > 0"); err != nil {
				return err
			}
			if count < 1 || count > math.MaxInt64/16 {
				return c.Fail("ERR COUNT must be > 0")
			}
		case c.Is(i, "justid"):
			o.justID = true
		default:
			return c.Fail(commands.SyntaxError)
		}
	}
	s, g, err := streamGroup(c, c.Args[1], c.Args[2])
	if err != nil {
		return err
	}
	if g == nil {
		return failNoGroup(c, c.Args[1], c.Args[2])
	}
	var list []collection.Pending
	var next collection.StreamID
	looked, found := int64(0), int64(0)
	if err := g.Each(nil, from, collection.LastStreamID, func(p collection.Pending) bool {
		if found == count || looked/claimAttempts == count {
			next = p.ID
			return false
		}
		looked++
		if idle == 0 || c.NowMs-p.At >= idle {
			found++
			list = append(list, p)
			return true
		}
		ok := true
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
	answerID(c, next)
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
		answerID(c, id)
	}
	return g.Save()
}
