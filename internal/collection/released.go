package collection

// ReleasedConsumer is the reserved name of the consumer that owns the pending entries released by
// XNACK. Because it is an ordinary consumer, RDB files and Redis 7.0 replicas can represent it.
//
// The delivery times of its entries are a counter, whose last value is the consumer's Seen. As
// times, they lie in 1970, so released entries are claimed at once and in the order of release.
const ReleasedConsumer = "repld:released"

// maxReleaseCounter keeps the counter far in the past, even if an import has set Seen to a time.
const maxReleaseCounter = 1 << 32

// HoldsReleased reports whether c is the ReleasedConsumer.
func (c *Consumer) HoldsReleased() bool { return string(c.Name) == ReleasedConsumer }

// Release makes an entry pending for the ReleasedConsumer, with the given delivery count.
func (g *Group) Release(id StreamID, deliveries uint64) error {
	c, err := g.Consumer([]byte(ReleasedConsumer))
	if c == nil && err == nil {
		c, err = g.NewConsumer([]byte(ReleasedConsumer), 0)
	}
	if err != nil {
		return err
	}
	c.Seen, c.changed = c.Seen%maxReleaseCounter+1, true
	return g.AssignPending(c, PendingEntry{ID: id, DeliveredAt: c.Seen, Deliveries: deliveries})
}
