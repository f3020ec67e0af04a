package admin

import (
	"fmt"
	"time"

	"repld/wal"
)

// Reasons of the errors of a restore of keys.
const (
	// ReasonNoMatch means that --before finds nothing in the log of a group.
	ReasonNoMatch = "no-matching-record"
	// ReasonTargetTooOld means that the active has no base or no log for the target.
	ReasonTargetTooOld = "target-too-old"
	// ReasonNotResumable means that no attempt with the same start can succeed.
	ReasonNotResumable = "not-resumable"
	// ReasonCreatedKeys is the refusal that [RestoreKeysRequest.RefuseCreated] asks for.
	ReasonCreatedKeys = "created-keys"
)

// KeyRestoreRevision is the Revision of this release's requests. A node refuses a lower one, whose
// sender would misreport the result.
const KeyRestoreRevision = 1

// KeyTargetRequest asks for the point from which keys are restored. One of ToLSN, ToTime and Before
// is set; they are as in [RestoreTarget].
type KeyTargetRequest struct {
	Start     wal.Position `json:"start"`          // from [StartKeyRestore]; the search ends there
	Keys      []string     `json:"keys,omitempty"` // as in [RestoreKeysRequest]
	ToLSN     wal.LSN      `json:"to_lsn,omitempty"`
	ToTime    time.Time    `json:"to_time,omitzero"`
	Before    string       `json:"before,omitempty"`
	After     wal.LSN      `json:"after,omitempty"`
	Since     time.Time    `json:"since,omitzero"`
	Databases []int        `json:"databases,omitempty"` // all if empty

	Revision int `json:"revision,omitempty"`
	// Through and Until, if set, end the mistake in place of a pause. Both are inclusive.
	Through wal.LSN   `json:"through,omitempty"`
	Until   time.Time `json:"until,omitzero"`
	// Ago is the duration from which ToTime or Since was computed. The target is then refused if it
	// is later than that of the last such request with Plan.
	Ago  string `json:"ago,omitempty"`
	Plan bool   `json:"plan,omitempty"`
}

// KeyTarget is the point from which keys are restored.
type KeyTarget struct {
	LSN  wal.LSN   `json:"lsn"`
	Time time.Time `json:"time,omitzero"`
	// Hash is the chain hash of the last frame that ends at or before LSN.
	Hash wal.Hash `json:"hash"`
	// Flush is set if the first match is a flush. Databases are then those that the mistake has
	// flushed or deleted keys from, and otherwise those of the request.
	Flush     bool  `json:"flush,omitempty"`
	Databases []int `json:"databases,omitempty"`
	// Mistake is the series of matches that begins after LSN. Later counts the matching records
	// between its end and the start of the run.
	Mistake Burst  `json:"mistake,omitzero"`
	Later   uint64 `json:"later,omitempty"`
	// Matches has the first, the last and the largest bursts since LSN. Earlier has those of the
	// minute before --since or --after, those between --since and --after if both are given, and
	// the flushes that the search has passed over although they may have removed matching keys.
	Matches    []Burst  `json:"matches,omitempty"`
	Earlier    []Burst  `json:"earlier,omitempty"`
	Unsearched []string `json:"unsearched,omitempty"` // describes each range that could not be read
	Undo       UndoSpan `json:"undo"`
	// Outdated counts the keys with [KeyOutdated], and Listed names them. MoreOutdated is set if
	// there may be others. replctl fills them in from [RestoreKeys].
	Outdated     uint64      `json:"outdated,omitempty"`
	Listed       []ListedKey `json:"listed,omitempty"`
	MoreOutdated bool        `json:"more_outdated,omitempty"`
}

// Burst is a series of matching records without a long pause.
type Burst struct {
	First    time.Time `json:"first"`
	Last     time.Time `json:"last"`
	FirstLSN wal.LSN   `json:"first_lsn,omitempty"`
	LastLSN  wal.LSN   `json:"last_lsn,omitempty"`
	Records  uint64    `json:"records"`
	Effects  uint64    `json:"effects"`
	Flushes  uint64    `json:"flushes,omitempty"` // records that are one, whatever their effects
	// Peak is the most effects in one record, and PeakTime the time of the first such record.
	Peak     uint64    `json:"peak"`
	PeakTime time.Time `json:"peak_time"`
}

// UndoSpan says how long the state at the start of a run can be built. If it is zero, it cannot.
type UndoSpan struct {
	Archived bool      `json:"archived"`
	Until    time.Time `json:"until,omitzero"` // zero if no time ends it
	// LogBytes is how much more log the active can write before that ends, if it has no archive.
	LogBytes int64 `json:"log_bytes,omitempty"`
}

// RestoreKeysRequest asks the active to copy keys from a target.
type RestoreKeysRequest struct {
	Keys      []string     `json:"keys"`                // glob patterns
	Databases []int        `json:"databases,omitempty"` // all if empty
	LSN       wal.LSN      `json:"lsn"`                 // of the [KeyTarget]
	Hash      wal.Hash     `json:"hash"`                // of the [KeyTarget]
	Start     wal.Position `json:"start"`               // keys that changed after it are left alone
	Replace   bool         `json:"replace,omitempty"`
	Plan      bool         `json:"plan,omitempty"`

	// With a Revision, the names of keys come in [Event.Keys], and not in the result.
	Revision int    `json:"revision,omitempty"`
	Before   string `json:"before,omitempty"` // as in the [KeyTargetRequest]
	// Through is the last record of the mistake, if Before names a deletion or a flush.
	Through wal.LSN `json:"through,omitempty"`
	// Scope has the databases in which the matches of such a mistake count; all if it is empty.
	Scope []int `json:"scope,omitempty"`
	// MatchesSince, if set, is the time from which they count, although that is before the target.
	MatchesSince time.Time `json:"matches_since,omitzero"`
	// DeletionsSince is like MatchesSince for the other deletions from selected keys.
	DeletionsSince time.Time `json:"deletions_since,omitzero"`
	// OnlyCheck names the keys that they have removed, in a group that has no part in the series.
	// LSN is then that of Start.
	OnlyCheck bool `json:"only_check,omitempty"`
	// Routine says that no deletion is a mistake, other than the matches of the series.
	Routine bool `json:"routine,omitempty"`
	// RefuseCreated refuses the run if a key with [KeyCreated] would return.
	RefuseCreated bool `json:"refuse_created,omitempty"`
}

// FormatRunStart returns the start of a run as --resume has it.
func FormatRunStart(p wal.Position) string {
	return fmt.Sprintf("%d-%d-%016x", p.Epoch, p.LSN, uint64(p.Hash))
}

// MaxListedKeys is how many keys fit into one event.
const MaxListedKeys = 500

// KeyVerdict is what a restore does with a key.
type KeyVerdict string

// The verdicts. Only the first two write the key.
const (
	KeyRestored KeyVerdict = "restored" // it was missing
	KeyReplaced KeyVerdict = "replaced" // it had another value or TTL
	KeySame     KeyVerdict = "same"     // it has the target's value and TTL
	KeyExpired  KeyVerdict = "expired"  // the target's TTL has passed
	KeyDiffers  KeyVerdict = "differs"  // it has another value or TTL
	KeyWritten  KeyVerdict = "written"  // like KeyDiffers, but it was written since the start
	KeyDeleted  KeyVerdict = "deleted"  // it was deleted since the start

	KeyReturned  KeyVerdict = "returned"  // an earlier attempt has written it
	KeyUnrelated KeyVerdict = "unrelated" // it has changed, but the mistake has not removed it

	// These come in addition to another verdict.
	KeyCreated  KeyVerdict = "created"  // it was created during the mistake, and is written
	KeyMissed   KeyVerdict = "missed"   // another deletion has removed a value that is not back
	KeyShrunk   KeyVerdict = "shrunk"   // a deletion has removed elements that are not back
	KeyEmptied  KeyVerdict = "emptied"  // it is back, but a client may have taken from it
	KeyOutdated KeyVerdict = "outdated" // it is back, but lacks writes that were removed later
)

// KeyCounts counts keys by their verdict.
type KeyCounts struct {
	Restored uint64 `json:"restored"`
	Replaced uint64 `json:"replaced"`
	Same     uint64 `json:"same"`
	Expired  uint64 `json:"expired"`
	Differs  uint64 `json:"differs"`
	Written  uint64 `json:"written"`
	Deleted  uint64 `json:"deleted"`

	Returned  uint64 `json:"returned"`
	Unrelated uint64 `json:"unrelated"`
	Emptied   uint64 `json:"emptied"`
	Outdated  uint64 `json:"outdated"`
	Created   uint64 `json:"created"`
	Missed    uint64 `json:"missed"`
	Shrunk    uint64 `json:"shrunk"`
}

// Add counts a key.
func (c *KeyCounts) Add(v KeyVerdict) {
	switch v {
	case KeyRestored:
		c.Restored++
	case KeyReplaced:
		c.Replaced++
	case KeySame:
		c.Same++
	case KeyExpired:
		c.Expired++
	case KeyDiffers:
		c.Differs++
	case KeyWritten:
		c.Written++
	case KeyDeleted:
		c.Deleted++
	case KeyReturned:
		c.Returned++
	case KeyUnrelated:
		c.Unrelated++
	case KeyEmptied:
		c.Emptied++
	case KeyOutdated:
		c.Outdated++
	case KeyCreated:
		c.Created++
	case KeyMissed:
		c.Missed++
	case KeyShrunk:
		c.Shrunk++
	}
}

// ListedKey is a key that needs the operator's attention.
type ListedKey struct {
	Database  int        `json:"database"`
	Name      string     `json:"name"` // as in [UsageRow]
	Truncated bool       `json:"truncated,omitempty"`
	Type      string     `json:"type,omitempty"` // as in the reply of TYPE
	Verdict   KeyVerdict `json:"verdict"`
	// The states from FirstLSN to LSN have what a key with [KeyMissed] or [KeyShrunk] lacks. With
	// [KeyOutdated], LSN has the last write, unless the mistake is a deletion.
	FirstLSN wal.LSN `json:"first_lsn,omitempty"`
	LSN      wal.LSN `json:"lsn,omitempty"`
}

// KeyList is a part of the keys that a restore names.
type KeyList struct {
	Keys []ListedKey `json:"keys"`
}

// RestoreKeysResult says what an attempt has done, also if it failed, or what a plan would do.
type RestoreKeysResult struct {
	Node       string `json:"node"`
	Base       string `json:"base"`        // the checkpoint or backup with which the state began
	TargetKeys int64  `json:"target_keys"` // in the selected databases, matching or not
	KeyCounts
	Listed []ListedKey `json:"listed,omitempty"`
	// Back counts the keys that this attempt or an earlier one has written, and those that the
	// mistake has removed and that have their value again.
	Back uint64 `json:"back"`
	// Unselected counts the deletions of the mistake whose keys the request does not select.
	Unselected uint64 `json:"unselected,omitempty"`
	// RemovedSince counts the keys with [KeyMissed] that were deleted after the start.
	RemovedSince uint64 `json:"removed_since,omitempty"`
	// MayBeRoutine counts the named keys that [RestoreKeysRequest.Routine] would not name.
	MayBeRoutine uint64 `json:"may_be_routine,omitempty"`
	// OtherFlush is set if a flush matches, and its keys are neither restored nor known.
	OtherFlush bool `json:"other_flush,omitempty"`
	// UnreadFrom is a record before the start that counts and cannot be read, or 0.
	UnreadFrom wal.LSN `json:"unread_from,omitempty"`
	// Unnoted is set if a key is named because a record does not say what it has deleted.
	Unnoted bool `json:"unnoted,omitempty"`

	// These describe the keys that are written.
	NearsSizeLimit bool       `json:"nears_size_limit,omitempty"` // in a plan: they may not fit
	NearsFullDisk  bool       `json:"nears_full_disk,omitempty"`  // likewise
	Bytes          int64      `json:"bytes"`
	Prefixes       []UsageRow `json:"prefixes,omitempty"`
	OtherPrefixes  UsageSum   `json:"other_prefixes"`
}
