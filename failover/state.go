package failover

import (
	"fmt"
	"slices"

	"repld/wal"
)

// MaxTenures is how many tenures a node remembers. A node whose log is further behind than that
// cannot take part in a promotion without consent (Answer.Forgotten).
const MaxTenures = 32

// Tenure is one grant of an epoch: the node that may write in it, and its sync set. It is recorded
// before the holder writes anything, so it means only that the epoch may have started (R6).
type Tenure struct {
	Epoch  wal.Epoch   `json:"epoch"`
	Holder string      `json:"holder"`
	Sync   wal.SyncSet `json:"sync"` // Version 0: the set is not known
}

// String returns the tenure as "epoch 5 held by b, sync 1 of [a c]".
func (t Tenure) String() string {
	return fmt.Sprintf("epoch %d held by %s, sync %s", t.Epoch, t.Holder, t.Sync)
}

// State is a node's persistent record of the epochs that it has accepted (R3). The zero State is
// that of a blank node.
type State struct {
	// Tenures is in ascending epoch order. The last one is this node's current epoch.
	Tenures []Tenure `json:"tenures,omitempty"`
	// Forgotten is the highest epoch whose tenure was dropped because there were more than
	// MaxTenures, 0 for none.
	Forgotten wal.Epoch `json:"forgotten,omitempty"`
	// Voter is set if this node's log counts in promotions and its acks count in commits (R11).
	Voter bool `json:"voter"`
	// Generation counts the writes of this state, from 1.
	Generation uint64 `json:"generation"`
}

// Last returns the current tenure, or the zero Tenure on a blank node.
func (s State) Last() Tenure {
	if len(s.Tenures) == 0 {
		return Tenure{}
	}
	return s.Tenures[len(s.Tenures)-1]
}

// Epoch returns the highest epoch that this node has accepted.
func (s State) Epoch() wal.Epoch { return s.Last().Epoch }

// Holder returns the holder of the current epoch, or "" at epoch 0.
func (s State) Holder() string { return s.Last().Holder }

// Sync returns the sync set recorded for the current epoch.
func (s State) Sync() wal.SyncSet { return s.Last().Sync }

// WasActive reports whether node is recorded as having held epoch e with standbys. The condition on
// standbys excludes restores, which record the restored node as the holder of an epoch that another
// node wrote.
func (s State) WasActive(node string, e wal.Epoch) bool {
	return slices.ContainsFunc(s.Tenures, func(t Tenure) bool { return t.Epoch == e && t.Holder == node && len(t.Sync.Members) > 0 })
}

// Answer returns an Answer for node with the persisted fields set. The caller adds the role,
// position and incarnation.
func (s State) Answer(node string) Answer {
	return Answer{Node: node, Reachable: true, Epoch: s.Epoch(), Holder: s.Holder(), Sync: s.Sync(),
		Tenures: slices.Clone(s.Tenures), Forgotten: s.Forgotten, Voter: s.Voter}
}

// withTenure returns a copy of s whose current tenure is t. t must not be older than s.Last().
func (s State) withTenure(t Tenure) State {
	t.Sync.Members = slices.Clone(t.Sync.Members)
	next := s
	next.Tenures = slices.Clone(s.Tenures)
	if n := len(next.Tenures); n > 0 && next.Tenures[n-1].Epoch == t.Epoch {
		next.Tenures[n-1] = t
		return next
	}
	next.Tenures = append(next.Tenures, t)
	if extra := len(next.Tenures) - MaxTenures; extra > 0 {
		next.Forgotten = next.Tenures[extra-1].Epoch
		next.Tenures = slices.Delete(next.Tenures, 0, extra)
	}
	return next
}

// validate checks the invariants that a decoded state must satisfy before it is used.
func (s State) validate() error {
	if len(s.Tenures) > MaxTenures {
		return fmt.Errorf("%d tenures, at most %d", len(s.Tenures), MaxTenures)
	}
	last := s.Forgotten
	for _, t := range s.Tenures {
		if t.Epoch <= last || t.Holder == "" {
			return fmt.Errorf("tenure of epoch %d by %q after epoch %d", t.Epoch, t.Holder, last)
		}
		if t.Sync.K < 0 || t.Sync.K > len(t.Sync.Members) {
			return fmt.Errorf("epoch %d: sync set %s", t.Epoch, t.Sync)
		}
		last = t.Epoch
	}
	return nil
}
