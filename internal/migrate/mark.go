package migrate

import (
	"crypto/rand"
	"encoding/json"
	"errors"

	"repld/internal/kv"
	"repld/internal/redis/psyncclient"
)

// markSetting is the name of the replicated setting that stores the mark.
const markSetting = "import"

// mark describes an import or hand-back in progress. It is part of the replicated state.
type mark struct {
	Cluster string `json:"cluster"`      // a drill or a restored copy must not touch the source
	Op      string `json:"op,omitempty"` // id of the operation; older releases write none

	File  string `json:"file,omitempty"`  // name of the file being loaded
	Merge bool   `json:"merge,omitempty"` // the state already had keys

	Source *psyncclient.Source `json:"source,omitempty"` // set instead of File for a live import
	psyncclient.ReplOffset
	DB int `json:"db,omitempty"` // database selected in the source's stream

	// Back is the target of a hand-back. The keys stay (Merge), and ID names its replication link.
	Back *psyncclient.Source `json:"back,omitempty"`
	// Back is known to have become a master.
	Confirmed bool `json:"confirmed,omitempty"`
}

// newOperation returns m with this cluster's name and a new id.
func (i *Importer) newOperation(m mark) mark {
	m.Cluster, m.Op = i.o.Cluster, rand.Text()
	return m
}

// sameOperation reports whether two marks belong to one operation. Marks without an id are compared
// by kind.
func (m mark) sameOperation(o mark) bool {
	return m.Op == o.Op && m.File == o.File && m.Merge == o.Merge &&
		(m.Source == nil) == (o.Source == nil) && (m.Back == nil) == (o.Back == nil)
}

// partial reports whether the state holds only a part of a file or of a source's snapshot.
func (m mark) partial() bool { return m.Back == nil && m.ID == "" }

// pending reports whether m is a hand-back whose outcome at Redis is unknown.
func (m mark) pending() bool { return m.Back != nil && !m.Confirmed }

// stagingKey is the key under which a merge builds a collection that takes several records.
func (m mark) stagingKey() []byte { return []byte("repld:import:" + m.Op) }

// Settings reads the settings of a state. kv.ReadView and kv.Txn implement it.
type Settings interface {
	Setting(name string) (value string, ok bool, err error)
}

// Partial reports whether a state holds an incomplete import, which no client may read (R24).
func Partial(state Settings) (bool, error) {
	m, ok, err := markOf(state)
	return ok && m.partial(), err
}

// Partial implements group.Importer.
func (*Importer) Partial(state *kv.ReadView) (bool, error) { return Partial(state) }

func markOf(state Settings) (mark, bool, error) {
	text, ok, err := state.Setting(markSetting)
	if err != nil || !ok {
		return mark{}, false, err
	}
	var m mark
	err = json.Unmarshal([]byte(text), &m)
	return m, true, err
}

// mark returns the committed mark. An unreadable one counts as an incomplete import.
func (i *Importer) mark() (m mark, ok bool) {
	text, ok := i.o.Setting(markSetting)
	if !ok {
		return m, false
	}
	if err := json.Unmarshal([]byte(text), &m); err != nil {
		i.o.Logger.Error("import mark cannot be read", "text", text, "error", err)
		return mark{}, true
	}
	return m, true
}

func storeMark(t *kv.Txn, m mark) error {
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return t.StoreSetting(markSetting, string(text))
}

func dropMark(t *kv.Txn) error {
	return errors.Join(t.DropSetting(markSetting), t.DropSetting(fencedSetting), t.DropSetting(ownLibraries))
}
