package failover

import "fmt"

// Frequent failovers make each further one wait longer (W4). Planned changes do not count: in a
// switchover, the holder of an epoch stays active until the next epoch fences it.

const (
	backoffWindow    Mono = 60e9 // failovers of the last minute count for the back-off
	backoffThreshold int  = 5    // failovers in that window at which the back-off starts
)

// observeHolder notes whether the holder of this node's epoch has failed. What the holder does
// after it has learned of a later epoch says nothing about the end of this one.
func (d *Detector) observeHolder() {
	holder, failed := d.self.Beat, d.leaseLostAt != 0
	if p := d.peers[d.self.Holder]; p != nil {
		holder, failed = p.beat, p.suspected
	}
	retries := d.self.Holder == d.o.Node && d.self.Role == RoleCandidate && d.election.promoting
	if holder.Epoch > d.self.Epoch || retries { // a failed attempt counts, as it has used an epoch
		return
	}
	serves := holder.Role == RoleActive || holder.Role == RoleCandidate
	gaveUp := holder.Epoch == d.self.Epoch && !serves
	d.holderFailed = (failed || gaveUp) && !holder.PlannedStop
}

// countEpochChange is called when this node's epoch rises.
func (d *Detector) countEpochChange() {
	if d.holderFailed {
		d.failovers = append(d.failovers, d.now)
	}
	d.holderFailed = false
}

// backoff returns the extra delay of the next election.
func (d *Detector) backoff() Mono {
	n := len(d.failovers) - backoffThreshold
	if n < 0 {
		return 0
	}
	return min(d.o.Backoff, Mono(1e9)<<min(n, 10))
}

func (d *Detector) describeBackoff() string {
	command, standbys := "replctl promote "+d.o.Node, 0
	for _, n := range d.o.Nodes {
		if p := d.peers[n]; p != nil && !p.suspected {
			standbys++
		}
	}
	if standbys < d.o.SyncK {
		command += fmt.Sprint(" --sync ", standbys)
	}
	return fmt.Sprintf("after %d failovers in a minute, failover.backoff delays the election by "+
		"%d ms; to skip the wait, run %s", len(d.failovers), d.backoff().Milliseconds(), command)
}
