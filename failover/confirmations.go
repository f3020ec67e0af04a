package failover

import (
	"math"

	"repld/wal"
)

// Ticket numbers the requests that wait for a confirmation, from 1 in the order of their arrival.
type Ticket uint64

// Confirmations decides when the active knows that no later active had served by the time that a
// request arrived (R14). It knows that once a [LeaseQuorum] has accepted its epoch in a message
// that it sent after the arrival: a heartbeat, a request for a confirmation, or a log record.
//
// Confirmations reads no clock and does no I/O. The zero value has an empty quorum.
type Confirmations struct {
	epoch    wal.Epoch
	quorum   LeaseQuorum
	issued   Ticket
	answered map[string]Ticket  // the last ticket that each voter has confirmed
	stored   map[string]wal.LSN // the last record that each standby has acknowledged
}

// Follow sets the epoch and the quorum to those of the lease. Call it after each change of that.
// The answers of another epoch are discarded.
func (c *Confirmations) Follow(epoch wal.Epoch, quorum LeaseQuorum) {
	if c.answered == nil || epoch != c.epoch {
		c.answered = map[string]Ticket{}
		c.stored = map[string]wal.LSN{}
	}
	c.epoch = epoch
	c.quorum = quorum
}

// Epoch returns the epoch that is being confirmed.
func (c *Confirmations) Epoch() wal.Epoch { return c.epoch }

// Issue returns the ticket of a request that has arrived.
func (c *Confirmations) Issue() Ticket {
	c.issued++
	return c.issued
}

// Issued returns the last ticket. A message covers the value that it had before the message was
// sent. An answer says nothing about a later request, because the voter may have been fenced in
// between.
func (c *Confirmations) Issued() Ticket { return c.issued }

// Answered records that voter has supported epoch in its answer to a message that covers the
// tickets up to last.
func (c *Confirmations) Answered(voter string, epoch wal.Epoch, last Ticket) {
	if epoch == c.epoch && last > c.answered[voter] {
		c.answered[voter] = last
	}
}

// Stored records that standby has acknowledged the log up to lsn in this epoch.
func (c *Confirmations) Stored(standby string, lsn wal.LSN) {
	if c.stored != nil && lsn > c.stored[standby] {
		c.stored[standby] = lsn
	}
}

// Confirmed returns the last ticket that is confirmed.
func (c *Confirmations) Confirmed() Ticket { return reachedBy(c.quorum, c.answered, c.issued) }

// ConfirmedLSN returns the last record that the quorum has acknowledged. A request that has itself
// appended a record up to it needs no ticket, because a standby checks the epoch of each frame
// (R4).
func (c *Confirmations) ConfirmedLSN() wal.LSN { return reachedBy(c.quorum, c.stored, math.MaxUint64) }
