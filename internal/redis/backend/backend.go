package backend

import (
	"context"
	"time"

	"repld/internal/base/latency"
	"repld/internal/kv"
	"repld/wal"
)

// Backend is the interface through which sessions use a group. Package group implements it. All
// methods are safe for concurrent use.
type Backend interface {
	// View returns committed and applied state for reading, or an *Error (LOADING, MASTERDOWN …)
	// when reads may not be served here. The caller closes it. A read for a client must wait for
	// Confirm first.
	View(now time.Time) (View, error)

	// NeedsConfirmation reports whether Confirm would have to ask other nodes. It is cheap.
	NeedsConfirmation() bool

	// Confirm calls done once, with true if other nodes have confirmed since this call that this
	// node is the active (R14). It gives up after a bounded time, or when the node steps down. It
	// does not block, and neither must done, which may be called before Confirm returns.
	Confirm(done func(confirmed bool))

	// Submit runs fn under the sequencer lock on the calling goroutine. fn must not block or panic,
	// and must only return errors that concern the whole submission. done is called exactly once,
	// from another goroutine, or by Submit itself, which it is for every refusal.
	// The error passed to done is one of:
	//
	//   - nil: everything that fn read and wrote is committed and applied, and is confirmed as by
	//     Confirm. lsn is the last record that the submission depends on.
	//   - *Error: the submission was refused. fn did not run, or none of its writes reached
	//     the log.
	//   - ErrLockBusy, if ctx is from OnLoop: fn did not run.
	//   - any other error, usually ErrUnknown: the outcome is unknown (R13).
	//
	// The caller waits only for done, so done must be called within a bounded time (R12). done must
	// not block.
	Submit(ctx context.Context, fn func(seq Sequence) error, done func(lsn wal.LSN, err error))

	// LookAhead reads the keys of l that Submit would otherwise look up under the sequencer lock.
	// It does not block, and may read none.
	LookAhead(l *kv.Lookahead)

	// ConfirmActive is called before the replies of a successful submission are sent. It returns
	// false if this process has stalled since the commit and another node was promoted meanwhile.
	// The client is then told that the outcome is unknown (R2, R13).
	//
	// The replies follow well under a millisecond later. If the process stalls in that gap, the
	// writes that they acknowledge were still committed.
	ConfirmActive() bool

	// TryConfirmActive is a non-blocking ConfirmActive. It also returns false if ConfirmActive
	// would have to ask other nodes.
	TryConfirmActive() bool

	// Ready is a cheap estimate of whether View, Submit and ConfirmActive would return now without
	// waiting, for example for a lease or for write capacity.
	Ready() bool

	// ReadyToRead is like Ready, but only for View. It does not depend on the sequencer lock.
	ReadyToRead() bool

	// Unwatch removes all keys that w watches. It does not take the sequencer lock.
	Unwatch(w *Watcher)

	// EndWait unblocks w and reports whether it was still blocked. If so, w.Done is called with
	// why, once the state that w has seen is committed and confirmed, or else with
	// ErrWaitUnconfirmed. ErrWaitCanceled is passed on at once, also during that time. It takes
	// the sequencer lock.
	EndWait(w *Waiter, why error) bool

	// WaitAcked implements WAIT. It waits until the given number of standbys hold a record durably
	// or ctx is done, and returns how many do. It returns 0 if the group's history has a different
	// record at that LSN. Only one node appends in an epoch (R2), so epoch and LSN identify a
	// record. Epoch 0 means unknown and is not checked.
	WaitAcked(ctx context.Context, epoch wal.Epoch, lsn wal.LSN, standbys int) int

	// Active reports whether Status would return RoleActive, at a fraction of the cost.
	Active() bool

	// Committed returns that field of Status, at a fraction of the cost.
	Committed() wal.LSN

	// Status returns the group's current status for ROLE, INFO, HELLO and READONLY replies. It must
	// be cheap and must not take the sequencer lock.
	Status() Status

	// Switchover makes the named standby the active, or the best standby if to is "". It returns
	// when the switchover is complete. It implements FAILOVER.
	Switchover(ctx context.Context, to string) error
}

// AwaitConfirmation is like [Backend.Confirm], but waits. It returns an [UnconfirmedError] if the
// node gets none and is still the active.
func AwaitConfirmation(b Backend) error {
	if !b.NeedsConfirmation() {
		return nil
	}
	result := make(chan bool, 1)
	b.Confirm(func(confirmed bool) { result <- confirmed })
	if <-result || !b.Active() {
		return nil
	}
	return UnconfirmedError(b.Status().Epoch)
}

// View is a kv.View of committed state that the reader closes.
type View interface {
	kv.View
	// Pin makes all following reads see the same state. Commands and transactions that read several
	// keys need this.
	Pin() error
	// Pinned reports whether Pin has been called.
	Pinned() bool
	// BeginReads starts a sequence of reads. ReadsAreConsistent reports whether they have all seen
	// the same state, which is cheaper than Pin.
	BeginReads()
	ReadsAreConsistent() bool
	// LinearizeExpiry is called before the first read for a client; see kv.ReadView.
	LinearizeExpiry()
	// BeginNonblocking makes reads fail instead of waiting for the disk, until EndNonblocking is
	// called. That returns what they could not read, or nil.
	BeginNonblocking()
	EndNonblocking() *kv.Miss
	// WatchEffort starts to measure a command, and Effort returns the result so far.
	WatchEffort(onLong kv.LongHandler)
	Effort() kv.Effort
	// LimitReads makes the reads of large values ask for their memory; see kv.ReadView.
	LimitReads(reserve func(bytes int) error)
	// BorrowCache returns the part of the memory of copies that counts as working memory.
	BorrowCache(bytes int) int
	// ReadTables estimates whether the reads since its last call have missed the block cache.
	ReadTables() bool
	// Close releases the view.
	Close() error
}

// Sequence is the handle through which a submission writes. It is valid only inside the fn of one
// Submit, under the sequencer lock.
type Sequence interface {
	// Record runs fn as one atomic write and appends its effects, if any, as one record. An error
	// from fn discards the effects and is returned unchanged. An error from the log is also
	// returned, and means that no part of the record was appended.
	Record(now time.Time, fn func(t *kv.Txn) error) error
	// Epoch returns the epoch in which the records are written.
	Epoch() wal.Epoch
	// Watch marks w dirty when a later write touches one of keys in database db. The keys are
	// copied.
	Watch(db int, keys [][]byte, w *Watcher)
	// Wait blocks the submission on keys until w is served or unblocked. w.Done is then called
	// instead of the done function passed to Submit. The submission must consist only of w's
	// command.
	Wait(db int, keys [][]byte, w *Waiter)
}

// Role is a node's role in a group.
type Role string

// The roles that Status reports.
const (
	RoleActive  Role = "active"
	RoleStandby Role = "standby"
	RoleWitness Role = "witness"
)

// LinkState is the state of a standby's replication stream.
type LinkState string

// The link states. The values are those in the reply to ROLE.
const (
	LinkConnect    LinkState = "connect"    // before the first attempt, or between attempts
	LinkConnecting LinkState = "connecting" // handshake
	LinkSync       LinkState = "sync"       // receiving a snapshot
	LinkConnected  LinkState = "connected"  // streaming the log
)

// Status describes a group as one node sees it.
type Status struct {
	Cluster, Group, Node string
	Incarnation          string
	Version              string // of repld
	Role                 Role
	Mode                 string // "hot" or "lagged", for a standby
	Epoch                wal.Epoch
	Active               string // name of the active, "" if unknown
	ActiveHost           string // the active's client address, "" if unknown
	ActivePort           int
	Durable              wal.LSN
	Committed            wal.LSN
	Applied              wal.LSN
	Sync                 wal.SyncSet

	// Standby only.
	Link         LinkState
	LastHeard    time.Time // last frame or heartbeat of the active; zero if never
	ReadsAllowed bool
	StandbyLease StandbyLeaseStatus

	// Active only.
	Standbys []StandbyStatus

	// Disk usage of the state and the log in bytes; 0 if unknown.
	DiskBytes, LogBytes int64
	// Local provides what only INFO needs.
	Local Inspector
	// Size returns the size limit and the size of the data. It may be nil.
	Size func() kv.SizeStatus

	// Phases returns the latency of each phase of the write path, in order. It may be nil.
	Phases func() []PhaseLatency
}

// PhaseLatency holds latency statistics for one phase of the write path since the node started.
type PhaseLatency struct {
	Name    string
	Buckets latency.Buckets
	Sum     time.Duration // total of all samples
}

// Since returns the samples that were added after base.
func (p PhaseLatency) Since(base PhaseLatency) PhaseLatency {
	for i, n := range base.Buckets {
		p.Buckets[i] -= n
	}
	p.Sum -= base.Sum
	return p
}

// StandbyStatus describes a standby as the active sees it. Only standbys whose acks count are
// listed.
type StandbyStatus struct {
	Name    string
	Host    string // client address
	Port    int
	State   LinkState
	Durable wal.LSN
	Applied wal.LSN
	LastAck time.Time
}

// Importer is a Backend that can replicate from a Redis server and appear as a replica to that
// server's Sentinels.
type Importer interface {
	// SentinelUpstream returns the Redis server that this node replicates from, if the operator
	// allows its Sentinels to trigger the cut-over.
	SentinelUpstream() (s Upstream, ok bool)
	// BeginCutOver starts the cut-over in the background.
	BeginCutOver()
	// Migrating reports whether an import, a hand-back or a reshard keeps clients from writing.
	Migrating() bool
}

// Upstream describes the Redis server that is the source of a live import.
type Upstream struct {
	Addr   string
	Linked bool
	Offset int64 // replication offset up to which everything is committed
}
