package group

import (
	"time"

	"repld/internal/redis/backend"
	"repld/replicate"
)

var _ backend.Member = (*forClients)(nil)

// Contact implements backend.Member.
func (b *forClients) Contact() backend.Contact {
	if b.Active() {
		serves := b.leases.mayWriteWithout() || b.leases.stands()
		return backend.Contact{Active: serves, Log: serves}
	}
	if b.ship != nil { // a log-shipping standby has no active to lose contact with
		return backend.Contact{Active: true, Log: true}
	}
	active, ok := b.Roster.Active()
	if !ok || active.Lapsed && !b.leases.mayWriteWithout() {
		return backend.Contact{}
	}
	stream, lease := b.Receiver.Status(), b.o.Failover.Lease
	follows := stream.Running && stream.State == replicate.StateStream && stream.Epoch == active.Epoch
	heard := time.Since(stream.Heard) < lease ||
		b.o.bell != nil && time.Since(b.Voter.Vouched(active.Node)) < lease
	return backend.Contact{Active: true, Log: follows && heard}
}
