package failover

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"repld/wal"
)

// Intent is the part of the membership record that holds what operators have asked for. No safety
// rule depends on it.
//
// Releases up to 0.3.0 do not know it, and pass the settings on without it. It therefore has its
// own version, so that a record without an intent never erases one, and its own envelope in
// [MembersFile]. Its maps and slices are shared between records and must not be modified.
type Intent struct {
	// The version: the epoch of its writer, and a counter.
	Epoch  wal.Epoch `json:"epoch"`
	Change uint64    `json:"change"`

	Replacement Replacement `json:"replacement,omitzero"` // see Members.Replacing
	// OldIncarnation is that of Replacement.Old when the replacement began.
	OldIncarnation string `json:"old_incarnation,omitempty"`
	// Delays has an entry for each lagged member, by name.
	Delays map[string]Delay `json:"delays,omitempty"`

	Preferred Preference `json:"preferred,omitzero"` // see Members.Preferred
	// Drained holds the process run (Beat.Run) of each node that an operator has drained.
	Drained map[string]string `json:"drained,omitempty"`
}

// Replacement records that New joins in order to take the place of Old.
type Replacement struct {
	Old string `json:"old"`
	New string `json:"new"`
}

// Delay is the apply delay of a lagged member.
type Delay struct {
	For time.Duration `json:"for_ns"`
	// Inherited is set if the delay comes from a replaced member instead of the node's own
	// configuration.
	Inherited bool `json:"inherited,omitempty"`
}

func (i Intent) newer(o Intent) bool {
	return cmp.Or(cmp.Compare(i.Epoch, o.Epoch), cmp.Compare(i.Change, o.Change)) > 0
}

// maxIntentBytes limits the JSON of an intent, which has to fit in a heartbeat beside the settings.
const maxIntentBytes = 4 << 10

// supersedes reports whether a node that has the intent o adopts i.
func (i Intent) supersedes(o Intent) bool { return i.newer(o) && i.fits() }

func (i Intent) fits() bool {
	doc, _ := json.Marshal(i) // strings and numbers cannot fail
	return len(doc) <= maxIntentBytes
}

// WithIntent returns the record with the given intent, at a version above that of the present one.
// The settings keep their version. Only the active may write the result.
func (m *Members) WithIntent(i Intent) (*Members, error) {
	next := *m
	if next.setIntent(i); !next.Intent.fits() {
		return nil, fmt.Errorf("%w: the intent of the membership record exceeds %d bytes", ErrInvalid, maxIntentBytes)
	}
	return &next, nil
}

func (m *Members) setIntent(i Intent) {
	i.Epoch, i.Change = max(m.Epoch, m.Intent.Epoch), m.Intent.Change+1
	m.Intent = i
}

// Replacing returns the replacement that is in progress: its new node is joining or votes, and its
// old node has not left yet. An active of an older release may have ended the recorded one, and
// even have added the old node's name again.
func (m *Members) Replacing() (r Replacement, pending bool) {
	r = m.Intent.Replacement
	arrives := m.Joins(r.New) || slices.Contains(m.Voters, r.New) && !m.Leaves(r.New)
	returned := m.Joins(r.Old) || slices.Contains(m.Incarnations[r.Old].Replaced, m.Intent.OldIncarnation)
	if !arrives || returned || m.IsOut(r.Old) {
		return Replacement{}, false
	}
	return r, true
}

// afterRemoval returns the intent once node has left. That completes or abandons its replacement.
func (i Intent) afterRemoval(node string) Intent {
	if i = i.withoutPreferenceFor(node); node == i.Replacement.Old || node == i.Replacement.New {
		i.Replacement, i.OldIncarnation = Replacement{}, ""
	}
	return i.WithDelay(node, Delay{})
}

// WithDelay returns the intent with the delay of a node. A zero duration makes it a hot standby.
func (i Intent) WithDelay(node string, d Delay) Intent {
	delays := map[string]Delay{}
	maps.Copy(delays, i.Delays)
	if delays[node] = d; d.For == 0 {
		delete(delays, node)
	}
	if i.Delays = delays; len(delays) == 0 {
		i.Delays = nil
	}
	return i
}

func (m *Members) withoutIntent() *Members {
	rest := *m
	rest.Intent = Intent{}
	return &rest
}
