package admin

import (
	"time"

	"repld/internal/base/membudget"
	"repld/wal"
)

// Role names as they appear in JSON, logs and tables.
const (
	RoleActive    = "active"
	RoleStandby   = "standby"
	RoleCandidate = "candidate"
	RoleFenced    = "fenced"
	RoleWitness   = "witness"
)

// ClusterStatus is one node's view of the whole cluster at Time.
type ClusterStatus struct {
	Cluster    string    `json:"cluster"`
	Group      string    `json:"group,omitempty"` // empty for the default group
	Slots      string    `json:"slots,omitempty"` // the group's hash slots, in cluster mode
	ReportedBy string    `json:"asked"`           // the node that answered
	Time       time.Time `json:"time"`
	// The highest epoch among the nodes that answered.
	Epoch wal.Epoch `json:"epoch"`
	// The active of Epoch; empty if no responding node is active in that epoch.
	Active string       `json:"active,omitempty"`
	Sync   wal.SyncSet  `json:"sync"`
	Nodes  []NodeStatus `json:"nodes"`
	// Membership as known to the reporting node, including removed nodes.
	Members []Member   `json:"members,omitempty"`
	AtRisk  DataAtRisk `json:"at_risk"`
	// TakeOver is nil in a local status.
	TakeOver    *TakeoverForecast `json:"take_over,omitempty"`
	Alarms      []string          `json:"alarms,omitempty"`
	NamedAlarms []Alarm           `json:"named_alarms,omitempty"` // Alarms with their names
	// Remedies lists the ways to make the group accept writes again, the safest first. It is empty
	// if it accepts them, if a node is about to take over, and in a local status.
	Remedies []string `json:"remedies,omitempty"`
	// Load is the load of the last minutes, oldest first. It is set only for [Scope.Load].
	Load []LoadPoint `json:"load,omitempty"`
}

// ShipSource returns the cluster whose archive this one replays, or "" if it is not a log-shipping
// standby. A log-shipping standby is always a single node.
func (c *ClusterStatus) ShipSource() string {
	if len(c.Nodes) != 1 {
		return ""
	}
	return c.Nodes[0].ShipSource
}

// LacksActive reports whether the cluster should have an active but has none. A log-shipping
// standby is healthy without one.
func (c *ClusterStatus) LacksActive() bool { return c.Active == "" && c.ShipSource() == "" }

// Alarm is a cluster-wide alarm.
type Alarm struct {
	Name string `json:"name"` // stable identifier, unlike Text
	Text string `json:"text"`
}

// RaiseAlarm adds a cluster-wide alarm. If it persists, it is reported in the journal, to on_alarm
// and in the metrics.
func (c *ClusterStatus) RaiseAlarm(name, text string) {
	c.NamedAlarms = append(c.NamedAlarms, Alarm{Name: name, Text: text})
	c.Alarms = append(c.Alarms, text)
}

// TakeoverForecast forecasts whether a node would take over automatically if the active failed now.
type TakeoverForecast struct {
	Enabled    bool     `json:"meant"`           // failover is automatic and not paused
	Successors []string `json:"heirs,omitempty"` // nodes that would take over
	Why        []string `json:"why,omitempty"`   // why no node would take over, and how to fix it
	// Refusals has an entry for each of Why.
	Refusals []Refusal `json:"refusals,omitempty"`
	// Awaits lists nodes that are far behind, if the next active can serve only once one of them
	// has caught up.
	Awaits []string `json:"awaits,omitempty"`

	// Mismatches describes nodes that differ in client port, TLS, password, users or archive.
	Mismatches []string `json:"mismatches,omitempty"`
	// Stopping lists the nodes that are drained or shutting down.
	Stopping []string `json:"stopping,omitempty"`
}

// Blocked reports whether automatic failover is enabled but no node would take over.
func (t *TakeoverForecast) Blocked() bool { return t != nil && t.Enabled && len(t.Successors) == 0 }

// DataAtRisk describes what would be lost if the active and its disk failed now.
type DataAtRisk struct {
	// Promotable lists the nodes that the promotion rule (R5) accepts without consent to data loss
	// while the current or last active is unreachable. It is computed from all nodes and the token
	// at the time of the status, and is absent in a local status.
	Promotable []string `json:"promotable,omitempty"`

	// Standbys that can be promoted without losing an acked write.
	Lossless  []string `json:"lossless"`
	Records   uint64   `json:"records"`   // acked records that the best standby lacks
	Statement string   `json:"statement"` // summary for the operator
	// False if the active did not respond; Records is then based on what the standbys know.
	Known bool `json:"known"`
}

// NodeStatus is the status that one node of the group reports. Error is set if the node could not
// be queried.
type NodeStatus struct {
	Node        string        `json:"node"`
	Address     string        `json:"address,omitempty"`
	Role        string        `json:"role,omitempty"`
	Mode        string        `json:"mode,omitempty"` // hot or lagged
	ApplyDelay  time.Duration `json:"apply_delay_ns,omitempty"`
	Error       string        `json:"error,omitempty"`
	Incarnation string        `json:"incarnation,omitempty"`
	Version     string        `json:"version,omitempty"`
	PID         int           `json:"pid,omitempty"`
	Started     time.Time     `json:"started,omitzero"`
	Epoch       wal.Epoch     `json:"epoch"`
	// The holder of Epoch, as far as this node knows.
	Holder string      `json:"holder,omitempty"`
	Sync   wal.SyncSet `json:"sync"`
	Voter  bool        `json:"voter"`
	Blank  bool        `json:"blank,omitempty"`
	// Just before the first record that the log still has.
	Start     wal.Position `json:"start"`
	Durable   wal.Position `json:"durable"` // end of the fsynced log
	End       wal.Position `json:"end"`     // end of the log
	Committed wal.LSN      `json:"committed"`
	Applied   wal.Position `json:"applied"`
	Source    string       `json:"source,omitempty"` // the node that it replicates from
	Link      string       `json:"link,omitempty"`   // connecting, probe, stream, snapshot
	// The cluster whose archive it replays until it is promoted.
	ShipSource string      `json:"ships,omitempty"`
	Lag        Lag         `json:"lag"`
	Hold       *ReplayHold `json:"hold,omitempty"`     // set while an operator has paused replay
	Standbys   []Standby   `json:"standbys,omitempty"` // the active's view of each standby
	LogBytes   int64       `json:"log_bytes"`
	StateBytes int64       `json:"state_bytes"`
	Keys       int64       `json:"keys"`
	Clients    int         `json:"clients"`
	// The recent growth of the log, and limits.bulk_rate, in bytes per second.
	LogWriteRate int64 `json:"log_write_rate,omitempty"`
	BulkRate     int64 `json:"bulk_rate,omitempty"`
	// Number of quarantined suffixes in diverged/.
	// Diverged counts the quarantined log ranges that may contain acknowledged writes.
	Diverged int         `json:"diverged,omitempty"`
	Token    *TokenVoter `json:"token,omitempty"` // voter state, if the token store is raft
	// SalvageLog is set while the node keeps log for those suffixes.
	SalvageLog *SalvageLog `json:"salvage_log,omitempty"`
	// Eligibility is nil on a witness.
	Eligibility *Eligibility `json:"eligibility,omitempty"`
	// NotServing is set on an active that cannot answer reads or acknowledge writes, and says why.
	NotServing string `json:"not_serving,omitempty"`
	// Closed is set on an active that a reshard has closed to clients, and is the error they get.
	Closed string `json:"closed,omitempty"`
	// AwaitedSalvage is set on an active that refuses writes after a restore, and says what ends
	// that.
	AwaitedSalvage string `json:"awaited_salvage,omitempty"`
	// Set if writes need fewer synchronous standbys than configured.
	Degraded   string   `json:"degraded,omitempty"`
	Alarms     []string `json:"alarms,omitempty"`
	AlarmNames []string `json:"alarm_names,omitempty"` // the name of each entry in Alarms

	// The earliest expiry of the node's certificates; zero without TLS.
	CertificateExpiry time.Time `json:"certificate_not_after,omitzero"`
	// Monitor is this node's state in reporting cluster-wide alarms. It is nil without peers.
	Monitor *AlarmMonitorStatus `json:"watch,omitempty"`
	// PendingReload lists the changed settings and files that take effect at the next reload.
	PendingReload []string `json:"waiting_for_reload,omitempty"`
	// PendingRestart lists the changed settings that take effect at the next start.
	PendingRestart []string `json:"waiting_for_restart,omitempty"`
	// StandbyLease is zero unless client.standby_lease is set.
	StandbyLease StandbyLeaseStatus `json:"standby_lease,omitzero"`
	// Failover is nil on a node without peers.
	Failover *FailoverStatus `json:"failover,omitempty"`

	// Verified is the last consistency check known to this node, or nil if there was none since it
	// started.
	Verified    *Verification     `json:"verified,omitempty"`
	Archive     *ArchiveStatus    `json:"archive,omitempty"`
	Checkpoints *CheckpointStatus `json:"checkpoints,omitempty"`
	SizeLimit   *SizeLimitStatus  `json:"size_limit,omitempty"`
	Memory      membudget.Usage   `json:"memory,omitzero"` // of the whole process
	// Seed is the origin of the node's state, or nil if the node has not been seeded since it
	// started.
	Seed *SeedStatus `json:"seed,omitempty"`
	// Drill is the result of the node's last drill, or nil if there was none since it started.
	Drill *DrillResult `json:"drill,omitempty"`
	// Format is the version of the state. Only the active reports it.
	Format *FormatStatus `json:"format,omitempty"`

	// Space in the file system of the data directory.
	DiskUsedBytes int64 `json:"disk_used_bytes,omitempty"`
	DiskFreeBytes int64 `json:"disk_free_bytes,omitempty"`
	// Fsyncs covers the fsyncs of the log. Commits covers the frames written as the active, from
	// queueing their first record to applying them.
	Fsyncs  Timing `json:"fsyncs,omitzero"`
	Commits Timing `json:"commits,omitzero"`
	// Load is nil on a witness.
	Load *NodeLoad `json:"load,omitempty"`
}

// Eligibility says what the node's own condition has against its promotion, as the reasons of
// refusals. A promotion also depends on the other nodes.
type Eligibility struct {
	ByOperator string `json:"by_operator,omitempty"`  // even an operator's promotion is refused
	ByHandOver string `json:"by_hand_over,omitempty"` // no active would choose it as its successor
}

// Timing is the number and total duration of operations since the node started.
type Timing struct {
	Count   uint64  `json:"count"`
	Seconds float64 `json:"seconds"`
}

// AlarmMonitorStatus is a node's state in reporting cluster-wide alarms.
type AlarmMonitorStatus struct {
	Hook     bool     `json:"hook,omitempty"` // the node has an on_alarm hook
	Reported []string `json:"told,omitempty"` // alarms that it reported and that have not cleared
}

// TokenVoter is a node's view of the Raft log that holds the token.
type TokenVoter struct {
	Started    bool     `json:"started"`          // the voter participates
	WaitingFor string   `json:"waits,omitempty"`  // why it does not participate yet
	Leader     string   `json:"leader,omitempty"` // empty if unknown
	Voters     []string `json:"voters,omitempty"`
	Rev        uint64   `json:"rev"`             // token revision on this node
	Stale      []string `json:"stale,omitempty"` // running nodes whose token log is unusable
	Dir        string   `json:"dir,omitempty"`   // of the token log
}

// Lag is how far a standby's log and state are behind the active, as the standby knows it.
type Lag struct {
	// Records of the active's log that are not durable here.
	Records uint64 `json:"records"`
	Bytes   int64  `json:"bytes"` // log bytes not durable here, as far as known
	// While records are missing, [Standby.Seconds] if the active reports it, and otherwise the age
	// of the newest durable record.
	Seconds      float64 `json:"seconds"`
	ApplyRecords uint64  `json:"apply_records"` // durable here, not applied
	ApplySeconds float64 `json:"apply_seconds"` // age of the oldest record that is not applied
}

// Standby is the active's view of one standby.
type Standby struct {
	Node    string    `json:"node"`
	State   string    `json:"state"` // down, probe, stream, snapshot
	Sent    wal.LSN   `json:"sent"`
	Durable wal.LSN   `json:"durable"`
	Applied wal.LSN   `json:"applied"`
	InSync  bool      `json:"in_sync"` // member of the sync set whose acks count now
	LastAck time.Time `json:"last_ack,omitzero"`
	Bytes   int64     `json:"bytes_behind"`
	// Age of the oldest record that it has not acknowledged.
	Seconds float64 `json:"seconds_behind,omitempty"`
}

// PromoteRequest asks for an unplanned takeover by Node (by default, the receiving node).
type PromoteRequest struct {
	Node          string `json:"node,omitempty"`
	Plan          bool   `json:"plan,omitempty"` // dry run
	AllowDataLoss bool   `json:"allow_data_loss,omitempty"`
	// Start a new cluster even if some nodes are unreachable.
	Bootstrap bool   `json:"bootstrap,omitempty"`
	Sync      *int   `json:"sync,omitempty"` // k of the new epoch, default: as configured
	Reason    string `json:"reason,omitempty"`
	// Shrink starts with fewer synchronous standbys where an automatic failover would.
	Shrink bool `json:"shrink,omitempty"`

	// For a point-in-time promotion, one of ToLSN, ToTime and Before sets where the history ends.
	ToLSN  wal.LSN    `json:"to_lsn,omitempty"`  // after this record
	ToTime *time.Time `json:"to_time,omitempty"` // after the last frame written by this time
	// Before the first record with a matching effect, such as 'DEL user:*'.
	Before    string     `json:"before,omitempty"`
	After     wal.LSN    `json:"after,omitempty"`      // Before searches only after this LSN
	AfterTime *time.Time `json:"after_time,omitempty"` // Before searches only from this time
	Ago       string     `json:"ago,omitempty"`        // see [RestoreTarget]
	// The operator's original target, if ToLSN was derived from it.
	CutWhy string `json:"cut_why,omitempty"`
	// Take the replicated users back to the target too.
	FormerUsers bool `json:"former_users,omitempty"`
	// Consent to quarantine all records after the target.
	AcceptCut bool `json:"accept_cut,omitempty"`
}

// DemoteRequest asks Node (by default, the receiving node) to step down. The cluster then has no
// active.
type DemoteRequest struct {
	Node   string `json:"node,omitempty"`
	Reason string `json:"reason,omitempty"`
}

// SwitchoverRequest asks for a planned hand-over to To (empty: the best standby).
type SwitchoverRequest struct {
	To     string    `json:"to,omitempty"`
	Plan   bool      `json:"plan,omitempty"`
	Reason string    `json:"reason,omitempty"`
	At     time.Time `json:"at,omitzero"`      // scheduled start; the current active persists it
	Cancel bool      `json:"cancel,omitempty"` // cancel the scheduled switchover
}

// PromoteResult is the outcome of a promotion, a switchover, or a dry run of either.
type PromoteResult struct {
	Node     string       `json:"node"`
	Allowed  bool         `json:"allowed"`
	Plan     bool         `json:"plan,omitempty"`
	Already  bool         `json:"already,omitempty"` // the node was already the active
	Epoch    wal.Epoch    `json:"epoch"`
	Previous wal.Epoch    `json:"previous_epoch"`
	From     wal.Position `json:"from"` // end of the log that the new epoch continues
	Source   string       `json:"source,omitempty"`
	Sync     wal.SyncSet  `json:"sync"`
	// Set if the node was already active and only the sync set changed.
	PreviousSync *wal.SyncSet `json:"sync_before,omitempty"`
	// Voters excluded from the token's quorum until they return.
	ExcludedVoters []string        `json:"given_up,omitempty"`
	Replay         uint64          `json:"replay_records"`
	ReplaySec      float64         `json:"replay_seconds"` // measured, or estimated in a plan
	LostFrom       wal.LSN         `json:"lost_from,omitempty"`
	LostTo         wal.LSN         `json:"lost_to,omitempty"`
	LossSummary    string          `json:"loss,omitempty"` // one sentence on what is or may be lost
	Have           []string        `json:"have,omitempty"`
	Missing        []string        `json:"missing,omitempty"`
	Reasons        []string        `json:"reasons,omitempty"`
	Millis         float64         `json:"millis"` // from the request to the first accepted client
	Moment         *RecoveryTarget `json:"moment,omitempty"`
	// WithoutActive explains why an allowed dry run would be refused if the active were
	// unreachable.
	WithoutActive string `json:"without_active,omitempty"`
	// The switchover that was scheduled or canceled.
	Scheduled *ScheduledSwitchover `json:"scheduled,omitempty"`
	// ArchivedTo is the last LSN that the promotion takes from the archive, or 0 if it takes none.
	ArchivedTo wal.LSN `json:"archived_to,omitempty"`
	// Notes are warnings that do not prevent the promotion, such as an unreadable archive.
	Notes []string `json:"notes,omitempty"`
	// Changes lists what the command did besides starting an epoch. They remain if it fails.
	Changes []string `json:"changes,omitempty"`
	// Refusals has an entry for each of the Reasons of a refusal; see [RefusalsOf].
	Refusals []Refusal `json:"refusals,omitempty"`
	// Steps are the steps of a promotion's plan, in order.
	Steps []PromoteStep `json:"steps,omitempty"`
	// Consent lists, in a plan, the Consent… values that the promotion requires, given or not.
	Consent []string `json:"consent,omitempty"`
}

// PromoteStep is one step of a promotion.
type PromoteStep struct {
	Action string `json:"action"` // stable, unlike the text
	Text   string `json:"text"`
}

// The kinds of consent to a promotion, named after the fields of [PromoteRequest] that give them.
const (
	ConsentDataLoss = "allow_data_loss"
	ConsentCut      = "accept_cut"
)

// VerifyRequest asks for a consistency check of all nodes.
type VerifyRequest struct {
	// Time for each node's digest; default: its delay, and as long as it reads. A standby whose
	// delay is not shorter is skipped.
	WaitSeconds float64 `json:"wait_seconds,omitempty"`
	BytesPerSec int64   `json:"bytes_per_second,omitempty"`
	// Number of differing keys to list, at most MaxVerifyKeys.
	Keys int `json:"keys,omitempty"`
	// Reseed the standbys that differ from this node.
	RepairFrom string `json:"repair_from,omitempty"`
	// Take the copy on RepairFrom for the right one, even if most nodes agree on another.
	AgainstMajority bool `json:"against_majority,omitempty"`
	// Repair inconsistent keys; the active must be asked.
	RepairKeys bool `json:"repair_keys,omitempty"`
	// Do not wait for lagged standbys.
	SkipLagged bool `json:"skip_lagged,omitempty"`
}

// VerifyResult says whether chain heads and digests agree.
type VerifyResult struct {
	// OK means that all copies were compared, and are equal.
	OK    bool         `json:"ok"`
	Mark  wal.Position `json:"mark"`
	Nodes []NodeDigest `json:"nodes"`
	Notes []string     `json:"notes,omitempty"`

	// Nodes whose copies are known to be wrong.
	Wrong []string `json:"wrong,omitempty"`
	// The node that the others are compared with: the active, if it answered.
	Reference   string            `json:"reference,omitempty"`
	Differences []RangeDifference `json:"differences,omitempty"`
	// Standbys that were reseeded; the other fields describe the state after the repair.
	Repaired []string `json:"repaired,omitempty"`

	// Inconsistencies that RepairKeys has removed.
	RepairedKeys []string `json:"repaired_keys,omitempty"`
}

// NodeDigest is one node's digest of its state at Position.
type NodeDigest struct {
	Node     string       `json:"node"`
	Position wal.Position `json:"position"`
	Digest   wal.Hash     `json:"digest"`
	Rows     uint64       `json:"rows"`
	Bytes    uint64       `json:"bytes"`
	Error    string       `json:"error,omitempty"`

	// The node lags on purpose, and was not waited for. Error is set too.
	Skipped bool `json:"skipped,omitempty"`
	// An earlier verification found this copy to be wrong.
	MarkedWrong bool `json:"marked_wrong,omitempty"`
	// Keys whose rows contradict each other, and rows of no key.
	Inconsistent []string `json:"inconsistent,omitempty"`
}

// DivergedSuffix is one suffix that was cut from the log and saved (R9).
type DivergedSuffix struct {
	Node    string       `json:"node"`
	Name    string       `json:"name"`
	Path    string       `json:"path"`
	From    wal.Position `json:"from"`
	To      wal.Position `json:"to"`
	Records uint64       `json:"records"`
	Bytes   int64        `json:"bytes"`
	Reason  string       `json:"reason"`
	Time    time.Time    `json:"time"`
	// Generation is set instead of Node and Path if the records are in the archive.
	Generation int `json:"generation,omitempty"`
	// Warning says why the list is incomplete.
	Warning string `json:"warning,omitempty"`
}

// Event is one line of a streamed response. It reports progress or, if Done is set, the outcome.
// The last line also has the result, under the key [Op.Field].
type Event struct {
	Message string  `json:"message,omitempty"`
	Percent float64 `json:"percent,omitempty"`
	Done    bool    `json:"done,omitempty"`
	Code    string  `json:"code,omitempty"` // one of the Code… values on failure
	Error   string  `json:"error,omitempty"`
	// Reason, Remedy and Needs are as in [Error].
	Reason string    `json:"reason,omitempty"`
	Remedy string    `json:"remedy,omitempty"`
	Needs  *Consents `json:"needs,omitempty"`
	// Keys is set, in place of a Message, in some events of [RestoreKeys].
	Keys *KeyList `json:"listed_keys,omitempty"`
	// Damaged is set in an event of [Verify] as soon as a node has found damage. That node stops,
	// so if it runs the call, no result may follow.
	Damaged *NodeDigest `json:"damaged,omitempty"`
	// AwaitsLagged is set in an event of [Verify] once only the delay of lagged standbys remains.
	AwaitsLagged bool `json:"awaits_lagged,omitempty"`
}

// ValueOrZero returns *p, or the zero value if p is nil.
func ValueOrZero[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}

// Failure codes of the admin API; replctl turns them into exit codes.
const (
	CodeUsage    = "usage"   // the request is wrong
	CodeRefused  = "refused" // a safety rule forbids it
	CodeNoActive = "no-active"
	CodeDegraded = "degraded"
	CodeFailed   = "failed" // the operation was attempted and failed
	// Like CodeFailed: a copy could not be seeded, and repeating that at once would fail again.
	CodeSeeding = "seeding"
)
