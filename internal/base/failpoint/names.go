package failpoint

// Names returns all failpoints, in the order in which a write, a promotion and a recovery reach
// them. TestNames checks that the list matches the calls to Hit.
func Names() []string {
	return []string{
		WALBeforeWrite, WALAfterWrite, WALBeforeSync, WALAfterSync, WALRotate,
		SendFrames, BeforeAck, AfterAck,
		BeforeApply, AfterApply, FlushBegin, FlushEnd, ManifestMade,
		TokenTaken, SlotBetween, SlotWritten, EpochStart,
		RecoverLog, RecoverCut, RecoverState,
		Command,
	}
}

// The failpoint names.
const (
	WALBeforeWrite = "wal.before-write" // a frame is encoded but not written
	WALAfterWrite  = "wal.after-write"  // visible to readers; written, or deferred to the sync
	WALBeforeSync  = "wal.before-sync"  // the same, and possibly being sent to standbys
	WALAfterSync   = "wal.after-sync"   // synced, but not yet reported as durable
	WALRotate      = "wal.rotate"       // the next segment is open but has no header

	SendFrames = "replicate.send"       // frames are in the stream's buffer
	BeforeAck  = "replicate.before-ack" // durable on the standby, not acked
	AfterAck   = "replicate.after-ack"  // acked, not applied

	BeforeApply  = "node.before-apply" // committed, not applied
	AfterApply   = "node.after-apply"  // applied, but clients have no reply yet
	FlushBegin   = "kv.flush-begin"
	FlushEnd     = "kv.flush-end"
	ManifestMade = "kv.manifest"

	TokenTaken  = "failover.token-taken"  // the token is updated, the epoch file is not
	SlotBetween = "failover.slot-between" // one slot of the epoch file is new, one old
	SlotWritten = "failover.slot-written" // the epoch is persisted, no reply is sent yet
	// Fenced and fast-forwarded, no record of the new epoch yet.
	EpochStart = "node.epoch-start"

	RecoverLog   = "wal.recover"  // before the log's directory is read
	RecoverCut   = "wal.cut"      // a torn tail is about to be truncated
	RecoverState = "node.recover" // the log is recovered, the state is open

	Command = "server.command" // a write is about to be evaluated, under the sequencer's lock
)

// ClockEnvName is the environment variable with the path of the file that [ClockSkew] reads.
const ClockEnvName = "REPLD_FAILPOINTS_CLOCK"
