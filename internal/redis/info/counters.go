package info

import (
	"sync/atomic"
	"syscall"
	"time"

	"repld/internal/base/striped"
	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
)

// Stats are counters since start or CONFIG RESETSTAT, and two gauges.
type Stats struct {
	Clients, Blocked              int    // current connections; those blocked on a key
	Connections, Rejected         uint64 // accepted; refused because there were too many
	Commands, Errors              uint64 // executed; answered with an error
	NetInput, NetOutput           uint64 // bytes
	KeyspaceHits, KeyspaceMisses  uint64
	ProtocolErrors, Panics        uint64
	UnknownOutcomes               uint64 // batches with an unknown outcome (R13)
	IdleTimeouts, PartialTimeouts uint64
	OutputOverflows               uint64 // replies refused for exceeding the output limit
	WriteTimeouts                 uint64 // clients disconnected for not reading
}

// Counters holds the atomic counters from which Stats is read.
type Counters struct {
	dataPeak atomic.Uint64 // see Sources.usedMemory

	Commands, NetInput, NetOutput                                            striped.Counter
	Connections, Rejected, Errors                                            atomic.Uint64
	ProtocolErrors, Panics, Unknown, Idle, Partial, Overflows, WriteTimeouts atomic.Uint64
	ErrorKinds                                                               errorCounts
	rates                                                                    rates
	// The group's counters at the last Reset.
	groupBase atomic.Pointer[backend.Totals]
	phaseBase atomic.Pointer[[]backend.PhaseLatency]
}

// Reset zeroes the counters that CONFIG RESETSTAT resets. Fault counters keep their values.
// So do those of the group, which also feed its metrics: INFO subtracts their present values.
func (c *Counters) Reset(group *backend.Status) {
	totals := group.Local.Details().Totals
	c.groupBase.Store(&totals)
	if group.Phases != nil {
		phases := group.Phases()
		c.phaseBase.Store(&phases)
	}
	for _, n := range []*atomic.Uint64{&c.Connections, &c.Rejected, &c.Errors} {
		n.Store(0)
	}
	for _, n := range []*striped.Counter{&c.Commands, &c.NetInput, &c.NetOutput} {
		n.Reset()
	}
	c.ErrorKinds.reset()
}

func (c *Counters) sinceReset(group backend.Totals) backend.Totals {
	if base := c.groupBase.Load(); base != nil {
		return group.Since(*base)
	}
	return group
}

func (c *Counters) phasesSinceReset(group *backend.Status) []backend.PhaseLatency {
	if group.Phases == nil {
		return nil
	}
	base := c.phaseBase.Load() // first, so that a concurrent Reset makes nothing negative
	phases := group.Phases()
	if base != nil {
		for i, before := range *base {
			phases[i] = phases[i].Since(before)
		}
	}
	return phases
}

// Read returns the current values.
func (c *Counters) Read(home *commands.Shared, clients, blocked int) Stats {
	return Stats{
		Clients: clients, Blocked: blocked, Connections: c.Connections.Load(), Rejected: c.Rejected.Load(), Commands: c.Commands.Load(),
		Errors: c.Errors.Load(), NetInput: c.NetInput.Load(), NetOutput: c.NetOutput.Load(), KeyspaceHits: home.Hits.Load(),
		KeyspaceMisses: home.Misses.Load(), ProtocolErrors: c.ProtocolErrors.Load(), Panics: c.Panics.Load(),
		UnknownOutcomes: c.Unknown.Load(), IdleTimeouts: c.Idle.Load(), PartialTimeouts: c.Partial.Load(),
		OutputOverflows: c.Overflows.Load(), WriteTimeouts: c.WriteTimeouts.Load(),
	}
}

// cpuTimes returns the CPU time used by the process or by its children, or zero if it is
// unavailable.
func cpuTimes(who int) (user, system time.Duration) {
	var u syscall.Rusage
	if err := syscall.Getrusage(who, &u); err != nil {
		return 0, 0
	}
	return time.Duration(u.Utime.Nano()), time.Duration(u.Stime.Nano())
}
