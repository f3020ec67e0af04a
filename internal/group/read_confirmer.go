package group

import (
	"repld/internal/group/election"
	"repld/internal/group/writes"
	"repld/wal"
)

// readConfirmer applies client.reads and the time limits to the group's [election.Confirmer]. A
// lease depends on the clock, which a hypervisor can stop, and on the voters' proofs of death,
// which a firewall can fake. A confirmation depends on neither (R14).
type readConfirmer struct {
	*election.Confirmer
	o       *Options
	enabled bool
}

var _ writes.Confirmer = (*readConfirmer)(nil)

// newReadConfirmer needs no other component until the gate opens.
func (g *builder) newReadConfirmer() *readConfirmer {
	return &readConfirmer{
		Confirmer: election.NewConfirmer(election.ConfirmerOptions{
			Serving: func() bool { return g.Self.Active() && g.leases.clients.Err() == nil },
			Ask:     func() { g.Voter.AskToConfirm() },
		}),
		o:       g.o,
		enabled: g.o.Reads.Confirms(),
	}
}

// Needed implements [writes.Confirmer].
func (c *readConfirmer) Needed() bool { return c.enabled && c.Confirmer.Needed() }

// Confirm implements [writes.Confirmer]. It waits as long as a write waits for its acks.
func (c *readConfirmer) Confirm(epoch wal.Epoch, done func(confirmed bool)) {
	c.Confirmer.Confirm(epoch, c.o.Limits.CommitTimeout, done)
}

// confirmRead waits as long as a read would use the lease, and then wait for the next.
func (c *readConfirmer) confirmRead(epoch wal.Epoch, done func(confirmed bool)) {
	c.Confirmer.Confirm(epoch, (1+readWaitLeases)*c.o.Failover.Lease, done)
}
