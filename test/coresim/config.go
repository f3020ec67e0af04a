package coresim

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// Time is simulated time in microseconds.
type Time int64

const (
	us = Time(1)
	ms = 1000 * us
	sc = 1000 * ms
)

// Config is everything that a run depends on.
type Config struct {
	Seed           uint64
	Nodes          int  // data nodes, 1 to 4
	K              int  // acks that a commit needs
	Shared         bool // one token store for all nodes
	Shrink         bool // the sync set is made smaller when members do not ack
	Lagged         int  // node that applies late, -1 none
	Slow           bool // disks take up to 30 ms instead of 3
	Loss           int  // messages dropped per 1000
	WriteInterval  Time // mean time between client writes
	TimeoutDivisor int  // divides the role machine's production timeouts
	Drift          int  // maximum clock drift, in parts per 1000
	Length         Time // duration of the fault phase
	// Nodes exchange heartbeats, and the active answers reads under a lease (R14).
	Leases            bool
	Elections         bool     // automatic failover; requires Leases
	Preferred         string   // preferred active, "" for none
	Confirmed         bool     // reads wait for a confirmation, as by default
	Outage            bool     // progress is judged before all nodes are healed; see DrawOutage
	StandbyLeases     []string // the nodes with client.standby_lease (R32); requires Leases
	SyncMembers       []string // sync.members; nil for all nodes
	CutsReset         bool     // a call over a cut link always fails at once
	Events            []Event
	RestartWipedEarly bool // restart a wiped node without waiting for the others to agree
	Mutant            Mutant
}

// String formats the configuration on one line.
func (c Config) String() string {
	return fmt.Sprintf("seed %d: %d nodes, k %d, shared token %v, shrink %v, lagged %d, slow disks %v, loss %d/1000, a write every %d us, bounds 1/%d, drift %d/1000, leases %v, elections %v, preferred %q, confirmed reads %v, %d events, mutant %q",
		c.Seed, c.Nodes, c.K, c.Shared, c.Shrink, c.Lagged, c.Slow, c.Loss, c.WriteInterval, c.TimeoutDivisor, c.Drift, c.Leases, c.Elections, c.Preferred, c.Confirmed, len(c.Events), c.Mutant)
}

// Kind is what an Event does.
type Kind string

// Faults and operator commands.
const (
	// Power loss, with a restart after For; Arg selects how much unsynced data is lost.
	Crash Kind = "crash"
	// Power fails at the Arg-th operation on its epoch file.
	CrashWrite Kind = "crash-write"
	FailSync   Kind = "fail-sync" // the next sync of its log fails (R10)
	Pause      Kind = "pause"     // the process is paused for For
	// The link between node and peer is cut one way for For, or both ways if Arg is 1.
	Cut Kind = "cut"
	// Node is cut off from its peers for For, and from the token store if Arg is 1.
	Isolate   Kind = "isolate"
	CutStore  Kind = "cut-store"  // node does not reach the shared token store for For
	StoreDown Kind = "store-down" // no node reaches the token store
	Resets    Kind = "resets"     // node's heartbeat connections are reset
	// An operator pauses failover, or resumes it if Arg is 1 or 2.
	Maintain    Kind = "maintain"
	PacketLoss  Kind = "noise"       // 1 of 8 messages is lost for For
	CorruptTail Kind = "rot"         // crash, and the last frame of the log is damaged (R8)
	Wipe        Kind = "wipe"        // crash, and the disk is lost (R11)
	Copy        Kind = "copy"        // a copy of the node's disk is made
	OldCopy     Kind = "old-copy"    // crash, and the last disk copy is restored
	Trim        Kind = "trim"        // the log is trimmed even if a standby needs it
	Promote     Kind = "promote"     // Arg is 0, or 1 + the requested k
	PromoteTwo  Kind = "promote-two" // node and peer are promoted concurrently
	// Promote with consent to data loss; Arg as for promote.
	Force Kind = "force"
	// Node is cut off from the actives only, for For, and is promoted.
	PartitionAndPromote Kind = "coup"
	Switchover          Kind = "switchover" // from the current active to node
	Demote              Kind = "demote"     // demotes the current active
)

// Event is a fault or an operator command. Events are independent, so any subset of them is a valid
// run.
type Event struct {
	At   Time
	Kind Kind
	Node int
	Peer int
	For  Time
	Arg  int
}

// String formats the event on one line.
func (e Event) String() string {
	return fmt.Sprintf("%9.3f ms %s node %s peer %s for %d ms arg %d", float64(e.At)/float64(ms), e.Kind, name(e.Node), name(e.Peer), e.For/ms, e.Arg)
}

func name(i int) string { return string(rune('a' + i)) }

// Draw generates the configuration for a seed.
func Draw(seed uint64) Config {
	r := rand.New(rand.NewPCG(seed, 0xc0))
	c := Config{Seed: seed, Nodes: 1 + r.IntN(16), Lagged: -1, Shared: r.IntN(2) == 0, Slow: r.IntN(3) == 0, TimeoutDivisor: 1 + r.IntN(12)}
	switch { // three nodes are the most common setup
	case c.Nodes > 10:
		c.Nodes = 3
	case c.Nodes > 6:
		c.Nodes = 4
	case c.Nodes > 2:
		c.Nodes = 2 + c.Nodes%2
	}
	c.K = min(r.IntN(4), c.Nodes-1)
	if c.K == 0 && c.Nodes > 1 && r.IntN(3) > 0 {
		c.K = 1
	}
	c.Shrink = c.Shared && r.IntN(3) == 0
	if r.IntN(4) == 0 {
		c.Lagged = r.IntN(c.Nodes)
	}
	if r.IntN(2) == 0 {
		c.Loss = r.IntN(30)
	}
	c.WriteInterval = Time(2+r.IntN(40)) * ms
	if r.IntN(4) == 0 {
		c.WriteInterval = Time(300+r.IntN(1500)) * us
	}
	c.Length = 4*sc + Time(r.IntN(12))*sc
	if d := rand.New(rand.NewPCG(seed, 0xd1)); d.IntN(3) == 0 {
		c.Drift = 1 + d.IntN(300)
	}
	if l := rand.New(rand.NewPCG(seed, 0x1ea5e)); c.Nodes > 1 && l.IntN(2) == 0 {
		c.Leases = true
		c.Elections = c.Shared && c.Nodes > 2
		if c.Elections && l.IntN(4) == 0 {
			c.Preferred = name(l.IntN(c.Nodes))
		}
	}
	c.Events = drawEvents(r, c, weights(r, c), 40+r.IntN(400))
	if c.Nodes > 2 && r.IntN(8) == 0 {
		c.makeHarsh(r)
	}
	c.addRareFaults()
	c.addReconfigurations()
	c.addRemovals()
	return c
}

// DrawHarsh generates a configuration in which the active is deposed repeatedly while standbys with
// slow disks still receive its frames. It targets races between an epoch promise and an append.
func DrawHarsh(seed uint64) Config {
	c := Draw(seed)
	r := rand.New(rand.NewPCG(seed, 0x4a))
	c.Nodes, c.K, c.Lagged = 3+r.IntN(2), 1+r.IntN(2), -1
	c.Elections, c.Preferred = c.Leases && c.Shared, ""
	c.makeHarsh(r)
	return c
}

// DrawLeases generates a configuration that targets lease bugs. Actives are isolated and deposed
// while they hold a lease, voters restart, clients read constantly, and clocks drift by the maximum
// allowed.
func DrawLeases(seed uint64) Config {
	c := Draw(seed)
	r := rand.New(rand.NewPCG(seed, 0x1ea))
	c.Nodes, c.K, c.Lagged, c.Shared, c.Shrink, c.Loss, c.Drift = 3+r.IntN(2), 1, -1, true, false, 0, 300
	c.Leases, c.Elections, c.Preferred = true, r.IntN(2) == 0, ""
	c.Slow, c.WriteInterval, c.Length = false, Time(1000+r.IntN(1500))*us, 5*sc
	kinds := []Kind{PartitionAndPromote, PartitionAndPromote, PartitionAndPromote, Isolate, Resets, Resets, Crash, Promote, PromoteTwo, Switchover, CutStore}
	c.Events = drawEvents(r, c, kinds, 30+r.IntN(100))
	c.addRareFaults()
	c.addReconfigurations()
	c.addRemovals()
	return c
}

func (c *Config) makeHarsh(r *rand.Rand) {
	c.Slow, c.WriteInterval, c.Length = true, Time(300+r.IntN(1000))*us, 5*sc
	kinds := []Kind{PartitionAndPromote, PartitionAndPromote, PartitionAndPromote, PartitionAndPromote, Promote, Crash, CrashWrite, Isolate, Switchover}
	if c.Leases {
		kinds = append(kinds, Resets, Pause)
	}
	c.Events = drawEvents(r, *c, kinds, 60+r.IntN(100))
}

// weights returns the event kinds, each repeated according to its frequency. Rare kinds occur only
// for some seeds, so that most runs are checked against the strictest rules.
func weights(r *rand.Rand, c Config) []Kind {
	var all []Kind
	add := func(n int, k Kind) {
		for range n {
			all = append(all, k)
		}
	}
	some := func(of, n int, k Kind) {
		if r.IntN(of) == 0 {
			add(n, k)
		}
	}
	add(8, Crash)
	some(2, 5, CrashWrite)
	some(3, 3, FailSync)
	some(2, 6, Pause)
	add(12, Promote)
	some(4, 2, Demote)
	some(3, 4, Trim)
	if c.Nodes > 1 {
		some(2, 8, Cut)
		some(2, 8, Isolate)
		some(3, 3, PacketLoss)
		add(4, PromoteTwo)
		add(5, Switchover)
		add(4, PartitionAndPromote)
		some(6, 3, CorruptTail)
		some(4, 3, Wipe)
		some(8, 2, Force)
		if r.IntN(10) == 0 {
			add(3, Copy)
			add(2, OldCopy)
		}
	}
	if c.Shared {
		some(3, 5, CutStore)
	}
	if c.Leases {
		add(4, Resets)
		some(2, 6, Isolate)
	}
	if c.Elections {
		some(2, 4, StoreDown)
		some(3, 3, Maintain)
	}
	return all
}

// drawEvents generates events of the given kinds, pace ms apart on average.
func drawEvents(r *rand.Rand, c Config, kinds []Kind, pace int) []Event {
	var out []Event
	for at := sc + Time(r.IntN(pace))*ms; at < c.Length; at += Time(1+r.IntN(2*pace)) * ms {
		e := Event{At: at + Time(r.IntN(1000)), Kind: kinds[r.IntN(len(kinds))], Node: r.IntN(c.Nodes)}
		e.Peer = (e.Node + 1 + r.IntN(max(1, c.Nodes-1))) % c.Nodes
		e.For = Time(20+r.IntN(1500)) * ms
		switch e.Kind {
		case CrashWrite:
			e.Arg = 1 + r.IntN(4)
		case Promote, Force:
			if r.IntN(6) == 0 || e.Kind == Force {
				e.Arg = 1 + r.IntN(c.K+1)
			}
		default:
			e.Arg = r.IntN(3)
		}
		out = append(out, e)
	}
	return out
}

// formatEvents formats events one per line.
func formatEvents(events []Event) string {
	var b strings.Builder
	for _, e := range events {
		b.WriteString("  " + e.String() + "\n")
	}
	return b.String()
}
