package stream

import (
	"cmp"
	"slices"

	"repld/internal/collection"
	"repld/internal/redis/commands"
)

// minClaimRetryMs is the shortest interval at which a blocked XREADGROUP CLAIM looks for entries
// that became pending after it blocked.
const minClaimRetryMs = 100

// parseClaim parses argument i, the value of the CLAIM option.
func (r *readArgs) parseClaim(c *commands.Call, i int) (err error) {
	if c.Cmd.Name != "xreadgroup" {
		return c.Fail("ERR The CLAIM option is only supported by XREADGROUP. You called XREAD instead.")
	}
	if r.minIdle, err = c.IntArgOrFail(i, "ERR min-idle-time is not an integer or out of range"); err != nil {
		return err
	}
	if r.minIdle < 0 {
		return c.Fail("ERR min-idle-time must be a positive integer")
	}
	r.claim, r.retryMs = true, min(max(r.minIdle, minClaimRetryMs), commands.MaxTimeoutMs)
	return nil
}

// replyIdleEntries writes the pending entries that CLAIM takes, longest idle first, and returns
// them. It lowers r.retryMs to the time until another one qualifies. It reads the whole pending
// list, which has no index by time.
func replyIdleEntries(c *commands.Call, s *collection.Stream, g *collection.Group, r *readArgs) ([]collection.PendingEntry, error) {
	var idle []collection.PendingEntry
	if err := g.EachPending(nil, s.First, s.Last, func(p collection.PendingEntry) bool {
		if left := r.minIdle - max(c.NowMs-p.DeliveredAt, 0); left > 0 {
			r.retryMs = min(r.retryMs, left)
		} else {
			idle = append(idle, p)
		}
		return true
	}); err != nil {
		return nil, err
	}
	slices.SortStableFunc(idle, func(a, b collection.PendingEntry) int { return cmp.Compare(a.DeliveredAt, b.DeliveredAt) })
	claimed := idle[:0]
	for _, p := range idle {
		entry, ok, err := s.Entry(p.ID)
		if err != nil {
			return nil, err
		}
		if !ok {
			continue
		}
		replyClaimedEntry(c, p, entry)
		if claimed = append(claimed, p); r.isFull(c, len(claimed)) {
			break
		}
	}
	return claimed, nil
}

// replyClaimedEntry writes an entry with its idle time and its number of earlier deliveries.
func replyClaimedEntry(c *commands.Call, p collection.PendingEntry, entry []byte) {
	c.W.Array(4)
	replyID(c, p.ID)
	collection.DecodeEntry(entry, c.W.Array, c.W.Bulk)
	c.W.Int(max(c.NowMs-p.DeliveredAt, 0))
	c.W.Int(int64(p.Deliveries))
}
