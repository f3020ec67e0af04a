package replicate

import (
	"fmt"
	"slices"

	"repld/wal"
)

// CommitRule decides which records are committed. A record is committed when it is durable locally
// and acknowledged by at least k members of the sync set V (see docs/architecture.md). CommitRule
// does no I/O and is not safe for concurrent use. Pass an ack to Acked only if its Ack.Counts is
// true.
//
// There are two further conditions:
//
//   - Records that were not known to be committed when the epoch started commit only together with
//     the epoch-start record. Until then, a log without them could still win a later epoch, because
//     positions are compared by epoch first (R1, R5).
//   - An ack counts only if it carries the current sync set version or a later one. The standby has
//     then persisted the set, so a candidate that surveys it learns under which set the records
//     were committed (R6).
//
// The sync set is changed in the following steps. After a crash at any step, the promotion quorum
// and the commit quorum still intersect (R6).
//
//  1. Call SetRule(next). A commit now needs both the current set and the next, which is only
//     stricter.
//  2. Wait for Covered, which means that the next set alone would have committed all committed
//     records. Before that, a promotion based on the next set could miss some of them.
//  3. Record the next set, by compare-and-set in a shared token store, or with Sender.SetSync if
//     each node keeps its own record.
//  4. Wait until the store confirms it or, without a shared store, for Recorded.
//  5. Call Settle. A commit now needs only the next set, which may be less strict.
//
// Before step 3, Abandon reverts to the current set. Once step 3 has started, reverting requires
// another change.
type CommitRule struct {
	self      string
	set       wal.SyncSet
	next      *wal.SyncSet
	first     wal.LSN
	durable   wal.LSN
	committed wal.LSN
	acks      map[string]standbyAck
	scratch   []wal.LSN
}

type standbyAck struct {
	lsn  wal.LSN
	sync uint64
}

// NewCommitRule returns the rule for a new epoch. self never counts as a standby, even if it is in
// the set. known is the committed LSN known at the start of the epoch, and first is the LSN of the
// epoch-start record.
func NewCommitRule(self string, set wal.SyncSet, known, first wal.LSN) *CommitRule {
	return &CommitRule{self: self, set: cloneSet(set), first: first, committed: known, acks: map[string]standbyAck{}}
}

// Durable records that the local log is durable up to lsn.
func (r *CommitRule) Durable(lsn wal.LSN) {
	r.durable = max(r.durable, lsn)
	r.advance()
}

// Acked records that standby has the log durably up to lsn and has persisted the given sync set
// version.
func (r *CommitRule) Acked(standby string, lsn wal.LSN, sync uint64) {
	a := r.acks[standby]
	a.lsn = max(a.lsn, lsn)
	a.sync = max(a.sync, sync)
	r.acks[standby] = a
	r.advance()
}

// Forget drops the acks of a standby that has lost records or returned as another incarnation.
// Committed records stay committed.
func (r *CommitRule) Forget(standby string) { delete(r.acks, standby) }

// Committed returns the highest committed LSN. It never decreases.
func (r *CommitRule) Committed() wal.LSN { return r.committed }

// Knows reports whether standby has acknowledged the set in force.
func (r *CommitRule) Knows(standby string) bool { return r.acks[standby].sync >= r.set.Version }

// SetRule starts a change to next. Commits need both sets until Settle. It returns ErrChangePending
// if another change is in progress, and also fails if next is not newer than the current set or
// cannot be satisfied.
func (r *CommitRule) SetRule(next wal.SyncSet) error {
	if r.next != nil {
		return fmt.Errorf("%w: from version %d to %d", ErrChangePending, r.set.Version, r.next.Version)
	}
	if next.Version <= r.set.Version {
		return fmt.Errorf("sync set version %d is not above %d", next.Version, r.set.Version)
	}
	if next.K < 0 || next.K > r.countOtherMembers(next) {
		return fmt.Errorf("sync set %v can never be met by standbys of %s", next, r.self)
	}
	n := cloneSet(next)
	r.next = &n
	return nil
}

// Covered reports whether the pending set alone would have committed all that is committed. Once
// true it stays true until a member of the set is forgotten.
func (r *CommitRule) Covered() bool {
	return r.next != nil && r.quorumLSN(*r.next, 0) >= r.committed
}

// Recorded reports whether k members of the current set have persisted the pending set. Any
// promotion based on the current set must survey at least one of them, and so learns of the pending
// set.
func (r *CommitRule) Recorded() bool {
	if r.next == nil {
		return false
	}
	n := 0
	for _, m := range r.otherMembers(r.set) {
		if r.acks[m].sync >= r.next.Version {
			n++
		}
	}
	return n >= r.set.K
}

// Settle makes the pending set the current one. The caller must have recorded it first; see
// [CommitRule].
func (r *CommitRule) Settle() error {
	if r.next == nil {
		return fmt.Errorf("no change of the sync set is pending")
	}
	if !r.Covered() {
		return fmt.Errorf("sync set %v does not cover committed LSN %d", *r.next, r.committed)
	}
	r.set, r.next = *r.next, nil
	r.advance()
	return nil
}

// Abandon drops the pending set. It must not be called once the set has been recorded anywhere.
func (r *CommitRule) Abandon() {
	r.next = nil
	r.advance()
}

// Rule returns the current set and the pending one, which is nil if there is none.
func (r *CommitRule) Rule() (current wal.SyncSet, next *wal.SyncSet) {
	if r.next != nil {
		n := cloneSet(*r.next)
		next = &n
	}
	return cloneSet(r.set), next
}

func (r *CommitRule) advance() {
	c := min(r.durable, r.quorumLSN(r.set, r.set.Version))
	if r.next != nil {
		c = min(c, r.quorumLSN(*r.next, 0))
	}
	if c >= r.first && c > r.committed {
		r.committed = c
	}
}

// quorumLSN returns the highest LSN that k members of set have acked with at least the given sync
// set version.
func (r *CommitRule) quorumLSN(set wal.SyncSet, version uint64) wal.LSN {
	if set.K <= 0 {
		return ^wal.LSN(0)
	}
	lsns := r.scratch[:0]
	for _, m := range r.otherMembers(set) {
		if a, ok := r.acks[m]; ok && a.sync >= version {
			lsns = append(lsns, a.lsn)
		}
	}
	r.scratch = lsns
	if len(lsns) < set.K {
		return 0
	}
	slices.Sort(lsns)
	return lsns[len(lsns)-set.K]
}

// otherMembers yields each member of set once, excluding this node.
func (r *CommitRule) otherMembers(set wal.SyncSet) func(func(int, string) bool) {
	return func(yield func(int, string) bool) {
		for i, m := range set.Members {
			if m != r.self && !slices.Contains(set.Members[:i], m) && !yield(i, m) {
				return
			}
		}
	}
}

func (r *CommitRule) countOtherMembers(set wal.SyncSet) (n int) {
	for range r.otherMembers(set) {
		n++
	}
	return n
}

func cloneSet(s wal.SyncSet) wal.SyncSet {
	s.Members = slices.Clone(s.Members)
	return s
}
