package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"repld/internal/group/heartbeat"
	"repld/wal"
)

// Config holds the parameters of a run.
type Config struct {
	// How many of the last nodes are missing from the others' configurations until a Join or
	// Reconfigure event.
	LateNodes int

	Seed       uint64
	Nodes      int
	K          int             // acks that a commit needs
	Shared     bool            // one token store for all nodes
	Raft       bool            // the shared token store is the embedded Raft log
	Witness    bool            // the cluster has a witness
	Scrub      bool            // scrub the log and state every few seconds
	Auto       bool            // automatic failover
	Drift      int             // maximum drift of lease clocks, in parts per 1000
	Skews      []time.Duration // wall clock offsets, by node
	Shrink     bool            // the sync set is made smaller when members do not ack
	LocalReads bool            // the active answers reads without a lease
	Forward    bool            // standbys forward commands to the active
	Wait       bool            // writers send WAIT
	Hook       bool            // a pre-promote hook is configured
	MaxLoss    bool            // automatic failover may lose data (max_loss)
	Lagged     int             // node that applies late, -1 none
	Lag        time.Duration   // that node's apply delay
	Segment    int64           // bytes of a log segment
	Retain     int64           // log budget, bytes
	Reserve    int64           // disk.reserve, bytes
	MemTable   int64           // memtable size in bytes
	Memory     int64           // bytes of log kept in memory; older frames are read from disk
	Codec      wal.Codec
	// Heartbeat interval on log streams; the gossip interval is a multiple of it.
	Heartbeat     time.Duration
	Delay         time.Duration // one-way latency of each link
	Jitter        time.Duration
	Slow          time.Duration // maximum duration of a log sync, 0 = instant
	Writers       int
	WriteInterval time.Duration // mean time between one writer's pipelines
	Burst         int           // mean pipeline length
	Value         int           // maximum value size in bytes
	Length        time.Duration // duration of the fault phase
	Events        []Event

	Pipelines bool // each node has a client that sends pipelines of scripts and transactions
	Idle      Span // when clients send nothing

	Outage *Outage // follows the fault phase, unless it is nil

	turns map[string]*heartbeat.RoundRobin // by node, set by RunGroups
}

// String formats the configuration on one line.
func (c Config) String() string {
	return fmt.Sprintf("seed %d: %d nodes, k %d, shared token %v, raft %v, witness %v, scrub %v, automatic %v, drift %d/1000, skews %v, shrink %v, local reads %v, forward %v, wait %v, hook %v, max_loss %v, lagged %d by %v, segments of %d, retain %d, memtable %d, log in memory %d, codec %v, heartbeat %v, delay %v+%v, "+
		"sync up to %v, %d writers every %v %d at once, values up to %d bytes, %v with %d events, outage %v",
		c.Seed, c.Nodes, c.K, c.Shared, c.Raft, c.Witness, c.Scrub, c.Auto, c.Drift, c.Skews, c.Shrink, c.LocalReads, c.Forward, c.Wait, c.Hook, c.MaxLoss, c.Lagged, c.Lag, c.Segment, c.Retain, c.MemTable, c.Memory, c.Codec, c.Heartbeat, c.Delay, c.Jitter,
		c.Slow, c.Writers, c.WriteInterval, c.Burst, c.Value, c.Length, len(c.Events), c.Outage)
}

// Kind is what an Event does.
type Kind string

// Faults and operator commands.
const (
	// Node loses power and random unsynced data, and restarts after For.
	Crash    Kind = "crash"
	Blackout Kind = "blackout" // all nodes lose power at once
	Kill     Kind = "kill"     // the process ends, the disk keeps everything
	Stop     Kind = "stop"     // a clean stop, and a start after For
	// Traffic from peer to node is blocked for For; both ways if Arg is 1.
	Cut Kind = "cut"
	// Node is cut off from all others for For; Arg 1: from the shared token store as well.
	Isolate    Kind = "isolate"
	CutInbound Kind = "deaf"      // node can send but not receive for For
	CutStore   Kind = "cut-store" // node does not reach the shared token store for For
	Reset      Kind = "reset"     // all connections of node break
	Noise      Kind = "noise"     // node's traffic has random delays and resets for For
	SlowSync   Kind = "slow-sync" // for For, node's log syncs take up to 2 s, and reads are slow
	// For For, nothing leaves or reaches node, and its disk is slow.
	Freeze Kind = "freeze"
	// A sync of node's log fails and forgets what was written (R10); node is started again after
	// For.
	FailSync  Kind = "fail-sync"
	FailWrite Kind = "fail-write" // a write to node's log is done in part and fails
	FailEpoch Kind = "fail-epoch" // a write or sync of node's epoch file fails
	StallSync Kind = "stick"      // syncs of node's log do not return for For
	FillDisk  Kind = "fill"       // node's disk is full for For
	// Flips a bit in node's log or state, while it is down for For or, if Arg > 0, while it runs.
	BitFlip Kind = "rot"
	// Node loses its disk (R11), if the others have its data.
	Wipe Kind = "wipe"
	// A clone of node runs for For if the cluster is healthy; this delays later events.
	Clone      Kind = "clone"
	Promote    Kind = "promote"     // an operator promotes node
	PromoteTwo Kind = "promote-two" // node and peer are promoted concurrently
	Force      Kind = "force"       // a promotion that allows data loss
	// The active is cut off from all others for For, and node is promoted.
	PartitionAndPromote Kind = "coup"
	Switchover          Kind = "switchover" // from the current active to node
	Demote              Kind = "demote"     // demotes the current active
	// The witness loses power, and is started again after For.
	NoWitness Kind = "no-witness"
	// Traffic to the witness is blocked for For; both ways if Arg is 1.
	CutWitness Kind = "cut-witness"
	// A clean stop of node, and a start after For with other settings.
	Reconfigure Kind = "renew"
	Join        Kind = "join"   // an operator adds node, replacing peer if Arg is 1
	Remove      Kind = "remove" // an operator removes node permanently
	Pause       Kind = "pause"  // an operator pauses automatic failover for For
	// Node's wall clock is Arg hours ahead from now on, until the node restarts.
	ClockStep Kind = "clock-step"
)

// fault reports whether k is a fault rather than an operator command.
func (k Kind) fault() bool {
	switch k {
	case Promote, PromoteTwo, Force, Switchover, Demote, Pause, Reconfigure, Remove, Join:
		return false
	}
	return true
}

// Event is a fault or an operator command. Events are independent, so any subset of them is a valid
// run.
type Event struct {
	At   time.Duration
	Kind Kind
	Node int
	Peer int
	For  time.Duration
	Arg  int
}

// String formats the event on one line.
func (e Event) String() string {
	return fmt.Sprintf("%8.3f s %s node %s peer %s for %v arg %d", e.At.Seconds(), e.Kind, name(e.Node), name(e.Peer), e.For, e.Arg)
}

func byTime(a, b Event) int { return cmp.Compare(a.At, b.At) }

func name(i int) string { return string(rune('a' + i)) }

// Draw makes the configuration of a seed: its own sizes, policies and mix of faults (swarm
// testing).
func Draw(seed uint64) Config {
	r := rand.New(rand.NewPCG(seed, 0x51a))
	c := Config{
		Seed: seed, Nodes: []int{3, 3, 3, 3, 3, 3, 3, 2, 2, 2, 4, 1}[r.IntN(12)], Shared: r.IntN(2) == 0, Lagged: -1,
		Segment: 8 << 10 << r.IntN(3), MemTable: 64 << 10 << r.IntN(3), Codec: []wal.Codec{wal.CodecS2, wal.CodecS2, wal.CodecNone}[r.IntN(3)],
		Heartbeat: []time.Duration{400, 800, 800, 1600}[r.IntN(4)] * time.Millisecond, Delay: time.Duration(100+r.IntN(3000)) * time.Microsecond,
		Writers: 2 + r.IntN(4), Value: 20 << r.IntN(5), Length: time.Duration(30+r.IntN(60)) * time.Second,
	}
	c.Memory = []int64{4 << 10, 64 << 10, 1 << 20}[r.IntN(3)]
	c.Retain = c.Segment * int64(3+r.IntN(6))
	c.Reserve = 256 << 10
	c.Burst = []int{1, 4, 8, 16, 16, 32}[r.IntN(6)]
	// About 50 writes/s, reads, refusals and outages included.
	c.WriteInterval = time.Duration(c.Writers*c.Burst) * 10 * time.Millisecond
	c.K = min(1+r.IntN(2), c.Nodes-1)
	if r.IntN(6) == 0 {
		c.K = 0
	}
	if r.IntN(2) == 0 {
		c.Jitter = time.Duration(r.IntN(4000)) * time.Microsecond
	}
	if r.IntN(3) == 0 {
		c.Slow = time.Duration(1+r.IntN(20)) * time.Millisecond
	}
	c.Auto = c.Shared && c.Nodes > 2 && r.IntN(3) > 0
	if r.IntN(2) == 0 {
		c.Drift = r.IntN(40) // within the lease's 10% margin
	}
	c.Shrink = c.Shared && r.IntN(3) == 0
	if r.IntN(3) == 0 {
		c.Lagged, c.Lag = r.IntN(c.Nodes), time.Duration(1+r.IntN(8))*time.Second
	}
	c.Raft = c.Shared && c.Nodes > 2 && r.IntN(3) == 0
	c.Scrub = r.IntN(4) == 0
	if c.Nodes == 2 && r.IntN(3) > 0 { // add a witness: the smallest cluster that can elect
		c.Witness, c.Shared, c.Auto, c.Raft = true, true, r.IntN(4) > 0, r.IntN(3) > 0
	}
	own := rand.New(rand.NewPCG(seed, 0x0f7)) // a separate generator keeps existing seeds stable
	c.LocalReads, c.Forward, c.Wait, c.Hook = own.IntN(6) == 0, own.IntN(3) == 0, own.IntN(3) == 0, own.IntN(8) == 0
	c.MaxLoss = c.Auto && own.IntN(6) == 0
	kinds := weights(r, c)
	calm := 18000 + r.IntN(16000) // mean time between fault bursts, in ms
	for at := 2 * time.Second; at < c.Length; at += time.Duration(1+r.IntN(2*calm)) * time.Millisecond {
		c.Events = append(c.Events, drawFaultBurst(r, c, kinds, at)...)
	}
	if own.IntN(4) == 0 {
		c.Events = append(c.Events, drawReconfigurations(own, c)...)
	}
	if parts := rand.New(rand.NewPCG(seed, 0x9a2)); c.Shared && c.Nodes > 1 && c.Lagged < 0 && parts.IntN(5) == 0 {
		c.Events = append(c.Events, drawRemovals(parts, c)...)
	}
	odd := rand.New(rand.NewPCG(seed, 0xc10c))
	if odd.IntN(4) == 0 {
		for range c.Nodes {
			c.Skews = append(c.Skews, []time.Duration{0, 0, 0, 5 * time.Second, -time.Minute, 24 * time.Hour, -24 * time.Hour}[odd.IntN(7)])
		}
	}
	if c.Nodes > 1 && odd.IntN(4) == 0 {
		c.Events = append(c.Events, Event{At: time.Duration(odd.Int64N(int64(c.Length))), Kind: Clone, Node: odd.IntN(c.Nodes), For: time.Duration(3+odd.IntN(20)) * time.Second})
	}
	slices.SortStableFunc(c.Events, byTime)
	return c
}

// drawReconfigurations generates a rolling configuration change that may skip some nodes.
func drawReconfigurations(r *rand.Rand, c Config) (all []Event) {
	at := c.Length / 4
	for node := range c.Nodes {
		if r.IntN(4) > 0 {
			all = append(all, Event{At: at, Kind: Reconfigure, Node: node, For: time.Duration(50+r.IntN(2000)) * time.Millisecond})
		}
		at += time.Duration(1+r.IntN(5)) * time.Second
	}
	return all
}

// reconfigured returns a node's settings after a Reconfigure event. Those that may differ between
// nodes are changed, and the peer list includes the late nodes.
func (c Config) reconfigured() Config {
	c.LateNodes = 0
	c.Segment, c.Retain, c.MemTable, c.Memory = 2*c.Segment, 2*c.Retain, 2*c.MemTable, 32<<10
	c.Forward, c.Scrub = !c.Forward, !c.Scrub
	if c.Codec = wal.CodecZstd; c.Seed%2 == 0 {
		c.Codec = wal.CodecNone
	}
	return c
}

// drawFaultBurst generates events in quick succession, so that several kinds of faults overlap.
func drawFaultBurst(r *rand.Rand, c Config, kinds []Kind, at time.Duration) (all []Event) {
	for range 2 + r.IntN(9) {
		e := Event{At: at, Kind: kinds[r.IntN(len(kinds))], Node: r.IntN(c.Nodes), Arg: r.IntN(3)}
		e.Peer = (e.Node + 1 + r.IntN(max(1, c.Nodes-1))) % c.Nodes
		e.For = time.Duration(50+r.IntN(6000)) * time.Millisecond
		if r.IntN(6) == 0 {
			e.For *= 2
		}
		all = append(all, e)
		at += time.Duration(r.IntN(500)) * time.Millisecond
	}
	return all
}

// weights returns the event kinds, each repeated according to its frequency. Some occur only for
// some seeds.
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
	add(5, Crash)
	add(3, Promote)
	some(2, 3, Kill)
	some(2, 2, Stop)
	some(3, 1, Blackout)
	some(2, 6, SlowSync)
	some(2, 3, FailSync)
	some(3, 2, FailWrite)
	some(4, 2, FailEpoch)
	some(4, 1, Demote)
	some(3, 2, StallSync)
	some(3, 2, FillDisk)
	if c.Nodes > 1 {
		add(6, Noise)
		some(2, 8, Cut)
		some(2, 5, Isolate)
		some(2, 4, CutInbound)
		some(2, 8, Reset)
		some(2, 6, Freeze)
		add(2, PromoteTwo)
		add(3, Switchover)
		add(3, PartitionAndPromote)
		some(4, 2, Wipe)
		some(3, 3, BitFlip)
		some(10, 1, Force)
	}
	if c.Auto {
		some(3, 2, Pause)
	}
	if c.Witness {
		add(3, NoWitness)
		add(3, CutWitness)
	}
	if c.Shared && !c.Raft {
		some(3, 5, CutStore)
	}
	return all
}

// formatEvents formats events one per line.
func formatEvents(events []Event) string {
	var b strings.Builder
	for _, e := range events {
		b.WriteString("  " + e.String() + "\n")
	}
	return b.String()
}

// drift returns the relative speed of a node's clock.
func (c Config) drift(node int) float64 {
	if c.Drift == 0 {
		return 1
	}
	r := rand.New(rand.NewPCG(c.Seed, uint64(0xd1+node)))
	return 1 + float64(r.IntN(2*c.Drift+1)-c.Drift)/1000
}
