package migrate

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"

	"repld/internal/kv"
	"repld/internal/redis/psyncclient"
)

// markSetting is the name of the replicated setting that stores the mark.
const markSetting = "import"

// migrationMark describes an import or hand-back in progress. It is part of the replicated state.
type migrationMark struct {
	Cluster string `json:"cluster"`      // a drill or a restored copy must not touch the source
	Op      string `json:"op,omitempty"` // id of the operation; older releases write none

	File  string `json:"file,omitempty"`  // name of the file being loaded
	Merge bool   `json:"merge,omitempty"` // the state already had keys

	Source *psyncclient.Source `json:"source,omitempty"` // set instead of File for a live import
	psyncclient.ReplOffset
	DB int `json:"db,omitempty"` // database selected in the source's stream

	// Sharded is set if Source is a node of a Redis Cluster. ReplOffset then stays zero, so the
	// import is partial until the cut-over.
	Sharded *shardedMark `json:"sharded,omitempty"`

	// Back is the target of a hand-back. The keys stay (Merge), and ID names its replication link.
	Back *psyncclient.Source `json:"back,omitempty"`
	// Back is known to have become a master.
	Confirmed bool `json:"confirmed,omitempty"`
}

// withNewOperationID returns m with this cluster's name and a new id.
func (i *Importer) withNewOperationID(m migrationMark) migrationMark {
	m.Cluster, m.Op = i.o.Cluster, rand.Text()
	return m
}

// sameOperation reports whether two marks belong to one operation. Marks without an id are compared
// by kind.
func (m migrationMark) sameOperation(o migrationMark) bool {
	return m.Op == o.Op && m.File == o.File && m.Merge == o.Merge &&
		(m.Source == nil) == (o.Source == nil) && (m.Back == nil) == (o.Back == nil)
}

// isPartialImport reports whether the state holds only a part of a file or of a source's snapshot.
func (m migrationMark) isPartialImport() bool { return m.Back == nil && m.ID == "" }

// isSealed reports whether the state holds all of the group's part of a Redis Cluster.
func (m migrationMark) isSealed() bool { return m.Sharded != nil && m.Sharded.Sealed }

// isUnconfirmedHandBack reports whether m is a hand-back whose outcome at Redis is unknown.
func (m migrationMark) isUnconfirmedHandBack() bool { return m.Back != nil && !m.Confirmed }

// stagingKey is the key under which a merge builds a collection that takes several records.
func (m migrationMark) stagingKey() []byte { return []byte("repld:import:" + m.Op) }

// Settings reads the settings of a state.
type Settings = kv.Settings

// HasPartialImport reports whether a state holds an incomplete import, which no client may read
// (R24).
func HasPartialImport(state Settings) (bool, error) {
	m, ok, err := readMark(state)
	return ok && m.isPartialImport(), err
}

// isPartial is like HasPartialImport, but also counts the incomplete copy of a reshard. A restore
// in place does not, because that copy stays closed and is completed.
func isPartial(state Settings) (bool, error) {
	if partial, err := HasPartialImport(state); partial || err != nil {
		return partial, err
	}
	return kv.HasPartialCopy(state)
}

// CopyHasPartialImport is HasPartialImport for a state that is restored as another cluster. Such a
// copy serves a sealed import, because it has no other groups to wait for.
func CopyHasPartialImport(state Settings) (bool, error) {
	if m, ok, err := readMark(state); err != nil || ok && m.isSealed() {
		return false, err
	}
	return isPartial(state)
}

// HasPartialImport implements group.Importer.
func (*Importer) HasPartialImport(state Settings) (bool, error) { return isPartial(state) }

func readMark(state Settings) (migrationMark, bool, error) {
	text, ok, err := state.Setting(markSetting)
	if err != nil || !ok {
		return migrationMark{}, false, err
	}
	var m migrationMark
	err = json.Unmarshal([]byte(text), &m)
	return m, true, err
}

// committedMark returns the committed mark. An unreadable one counts as an incomplete import.
func (i *Importer) committedMark() (m migrationMark, ok bool) {
	text, ok := i.o.Setting(markSetting)
	if !ok {
		return m, false
	}
	if err := json.Unmarshal([]byte(text), &m); err != nil {
		i.o.Logger.Error("import mark cannot be read", "text", text, "error", err)
		return migrationMark{}, true
	}
	return m, true
}

func storeMark(t *kv.Txn, m migrationMark) error {
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return t.StoreSetting(markSetting, string(text))
}

// beginOperation stores the mark of an operation that a reshard would not survive.
func (i *Importer) beginOperation(t *kv.Txn, m migrationMark) error {
	if i.o.Resharding != nil {
		if yes, err := i.o.Resharding(t); yes || err != nil {
			return cmp.Or(err, ErrResharding)
		}
	}
	return storeMark(t, m)
}

func dropMark(t *kv.Txn) error {
	return errors.Join(t.DropSetting(markSetting), t.DropSetting(fencedSetting), t.DropSetting(ownLibraries))
}
