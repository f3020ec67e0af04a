package group

import (
	"time"

	"repld/internal/redis/backend"
	"repld/replicate"
)

var _ backend.ContactReporter = (*Backend)(nil)

// Contact implements backend.ContactReporter.
func (b *Backend) Contact() backend.Contact {
	if b.Active() {
		serves := b.leases.leaseOptional() || b.leases.healthy()
		return backend.Contact{Active: serves, Log: serves}
	}
	if b.ship != nil { // a log-shipping standby has no active to lose contact with
		return backend.Contact{Active: true, Log: true}
	}
	active, ok := b.Roster.Active()
	if !ok || active.Lapsed && !b.leases.leaseOptional() {
		return backend.Contact{}
	}
	stream, lease := b.Receiver.Status(), b.o.Failover.Lease
	follows := stream.Running && stream.State == replicate.StateStream && stream.Epoch == active.Epoch
	heard := time.Since(stream.Heard) < lease ||
		b.o.activity != nil && time.Since(b.Voter.LastAlive(active.Node)) < lease
	return backend.Contact{Active: true, Log: follows && heard}
}
