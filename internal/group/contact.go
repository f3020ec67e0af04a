package group

import (
	"time"

	"repld/internal/group/election"
	"repld/internal/redis/backend"
	"repld/replicate"
)

var _ backend.ContactReporter = (*Backend)(nil)

// Contact implements [backend.ContactReporter].
func (b *Backend) Contact() backend.Contact {
	if b.self.Active() {
		left := time.Duration(b.lease.ExpiresAt() - b.o.Clock())
		if left <= 0 {
			left = b.voter.UntilNextSilence()
		}
		serves := b.leases.leaseOptional() || b.leases.healthy()
		return backend.Contact{Active: serves, Log: serves, Recheck: left}
	}
	if b.ship != nil { // a log-shipping standby has no active to lose contact with
		return backend.Contact{Active: true, Log: true}
	}
	active, ok := b.roles.Active()
	if !ok || active.Lapsed && !b.leases.leaseOptional() {
		return backend.Contact{}
	}
	stream, lease := b.receiver.Status(), b.o.Failover.Lease
	follows := stream.Running && stream.State == replicate.StateStream && stream.Epoch == active.Epoch
	silence := time.Since(stream.Heard)
	if b.o.quiescence != nil {
		silence = min(silence, time.Since(b.voter.LastAlive(active.Node)))
	}
	left := lease - time.Duration(election.LeaseMargin(lease)) - silence
	return backend.Contact{Active: true, Log: follows && left > 0, Recheck: left}
}
